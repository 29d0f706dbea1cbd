"""The servers and proxies that `make clients` runs."""

from tests.system.clients.entry import Entry
from tests.system.clients.servers import (
    installations,
    language_servers,
    model_servers,
    proxies,
    web_servers,
)
from tests.system.clients.servers.installations import GGUF, LLAMA_CPP


def _server(name, run, *environments, is_large=False):
    return Entry(name=name, kind="server", run=run, environments=environments, is_large=is_large)


ENTRIES = (
    _server("uvicorn", web_servers.uvicorn),
    _server("gunicorn", web_servers.gunicorn),
    _server("mcp-server", web_servers.mcp_with_halted_tools),
    _server("llama.cpp", language_servers.llama_cpp, GGUF, LLAMA_CPP, is_large=True),
    _server("ollama-server", language_servers.ollama, GGUF, installations.OLLAMA),
    _server(
        "transformers", language_servers.transformers, installations.TRANSFORMERS,
        installations.SMOL_LM, is_large=True,
    ),
    _server(
        "litellm", language_servers.litellm, installations.LITELLM, GGUF, LLAMA_CPP, is_large=True
    ),
    _server("mlserver", model_servers.mlserver, installations.MLSERVER),
    _server("kserve", model_servers.kserve, installations.KSERVE, is_large=True),
    _server("bentoml", model_servers.bentoml, installations.BENTOML, is_large=True),
    Entry(name="haproxy", kind="proxy", run=proxies.haproxy),
    Entry(name="nginx", kind="proxy", run=proxies.nginx),
)  # fmt: skip
