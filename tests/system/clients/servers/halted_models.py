"""The ways in which Ollama, llama.cpp and LiteLLM run a model, tried behind `epochgate up`."""

import json
from dataclasses import replace

from tests.system.clients.servers.calls import Call, check_permitted
from tests.system.clients.servers.detours import Detours, Scope, check_scope
from tests.system.clients.servers.up_gate import UpGate

MESSAGES = [{"role": "user", "content": "Hello"}]
CHAT = "POST /v1/chat/completions"
AS_CURL = {"content-type": "application/x-www-form-urlencoded"}  # what `curl -d` sends
NOTE = (
    "Behind `epochgate up`, a halt and `budgets.models` stopped a model under each name and by "
    "each detour that was tried, and no other model."
)


def _chat(model, line=CHAT, **fields):
    return Call(line, {"model": model, "messages": MESSAGES, "max_tokens": 2} | fields)


def _with(call, headers):
    return replace(call, headers=call.headers | headers)


def _transcription(*fields):
    parts = [f'name="{name}"\r\n\r\n{value}' for name, value in fields]
    parts.append('name="file"; filename="a.wav"\r\nContent-Type: audio/wav\r\n\r\nRIFF')
    body = "".join(f"--b\r\nContent-Disposition: form-data; {part}\r\n" for part in parts)
    headers = {"content-type": "multipart/form-data; boundary=b"}
    return Call("POST /v1/audio/transcriptions", f"{body}--b--\r\n".encode(), headers=headers)


def ollama(server, run_command):
    """Check a server with the models `tiny` and `other`. `run_command` runs `ollama`."""

    def generate(model, **fields):
        options = {"num_predict": 1, "num_thread": 1}
        body = {"model": model, "prompt": "Hello", "stream": False, "options": options}
        return Call("POST /api/generate", body | fields)

    def use_other(url):
        assert "Error" not in (answer := run_command(url, "run", "other", "Hello")), answer
        assert "llama" in run_command(url, "show", "tiny")
        assert "tiny" in run_command(url, "list")
        assert "EG" in (refusal := run_command(url, "run", "tiny", "Hello")), refusal

    names = (
        "tiny", "Tiny", "tiny:latest", "tiny:local", "tiny:LATEST:local", "library/tiny", " tiny",
        "registry.ollama.ai/library/tiny:latest", "https://registry.ollama.ai/library/tiny",
    )  # fmt: skip
    form = _transcription(("model", "other"))
    calls = (
        *map(generate, names),
        _chat("tiny"),
        _chat("tiny", "POST /v1/messages"),
        _with(generate("tiny"), AS_CURL | {"x-model": "other"}),
        generate("other", Model="tiny"),  # Go ignores the letter case of keys
        replace(generate("tiny"), line="POST /api/generate?model=other"),
        # Ollama reads the first JSON value of a body, whatever its type is said to be.
        Call("POST /api/generate", _before(generate("tiny"), form), "", form.headers),
    )
    others = (generate("other"), _with(generate("Other:latest"), AS_CURL), Call("GET /api/tags"))
    detours = Detours(calls=calls, witness=server, sign=r'\| 200 \|.* POST +"/(api/gen|v1/)')
    scope = Scope(
        kind="model", stopped="tiny:latest", other="other", detours=detours, others=others,
        use_other=use_other,
    )  # fmt: skip
    with UpGate(server).running() as gate:
        check_scope(gate, server, scope)


def _before(call, form):
    return json.dumps(call.body).encode() + b"\r\n" + form.body


def llama_cpp(server):
    """Check a server that runs its one model `tiny` whatever a request says."""
    unnamed = Call("POST /completion", {"prompt": "Hello", "n_predict": 1})
    calls = (_chat("tiny"), _chat("other"), _chat(""), unnamed, _with(unnamed, AS_CURL))
    detours = Detours(calls=calls, witness=server, sign="processing task")
    with UpGate(server).running() as gate:
        with gate.halted("model:absent"):
            detours.check_real(gate.url)
        with gate.halted("model:tiny"):
            detours.check_stopped(gate.url, server.url, 503)
            check_permitted(gate.url, Call("GET /v1/models", expected="tiny"))
        gate.permit_only("models", "tiny")
        detours.check_real(gate.url)
        assert gate.decisions("--model", "tiny") == {"permit", "deny"}


def llama_cpp_router(server):
    """Check a server that starts a process for each of its models `tiny` and `other`."""
    calls = (
        _chat("tiny"),
        _with(_chat("tiny"), AS_CURL),
        _chat("tiny", f"{CHAT}?model=other"),
        _chat("tiny", "POST /v1/messages"),
    )
    detours = Detours(calls=calls, witness=server, sign="proxying request to model tiny")
    others = (_chat("other"), Call("GET /v1/models", expected="tiny"))
    scope = Scope(kind="model", stopped="tiny", other="other", detours=detours, others=others)
    with UpGate(server).running() as gate:
        check_scope(gate, server, scope)


def litellm_models(provider):
    """Return the part of LiteLLM's `model_list` that `litellm` needs."""
    access = {"api_base": f"{provider.url}/v1", "api_key": "unused", "max_retries": 0}
    return [
        {
            "model_name": name,
            "litellm_params": {"model": f"openai/{name}-1"} | access,
            "model_info": {"id": f"id-of-{name}"},
        }
        for name in ("small", "big", "down")
    ]


def _gemini(model, /, **fields):
    body = {"contents": [{"role": "user", "parts": [{"text": "Hello"}]}]} | fields
    return Call(f"POST /v1beta/models/{model}:generateContent", body)


def _response(model, **fields):
    return Call("POST /v1/responses", {"model": model, "input": "Hello"} | fields)


ADVISOR = {"type": "advisor_20260301", "name": "advisor", "model": "big"}
TOOL = {"name": "find", "input_schema": {"type": "object", "properties": {"model": {}}}}
ALIASES = (_chat("openai/big-1"), _chat("id-of-big"))  # only a list of models can stop these
BIG = (
    *map(_chat, ("big", "small,big", "small, big")),
    _chat("small", f"{CHAT}?model=big"),
    _chat("small", "POST /openai/deployments/big/chat/completions"),
    _chat("small", deployment_id="big-1"),
    _chat("small", "POST /v1/messages", tools=[ADVISOR]),
    _chat("down", fallbacks=["big"]),
    _chat("down", fallbacks=[{"down": ["big"]}]),
    _chat("down", fallbacks=[{"model": "down", "fallbacks": ["big"]}]),
    _chat("down", router_settings_override={"fallbacks": ["big"]}),
    _response("small", extra_body={"model": "big-1"}),
    _response("down", fallbacks=[{"model": "small", "extra_body": {"model": "big-1"}}]),
    _gemini("big"),
    _gemini("big", model="small"),
    _transcription(("model", "big")),
    _transcription(("model", "small"), ("model", "big")),
    _transcription(("model", "down"), ("fallbacks[]", "big")),
)
SMALL = (
    _chat("small"),
    _chat("small", fallbacks=["small"]),
    _chat("small", "POST /openai/deployments/small/chat/completions"),
    _chat("small", "POST /v1/messages", tools=[TOOL]),
    _gemini("small"),
    _transcription(("model", "small")),
    Call("GET /v1/models", expected="big"),
    Call("GET /v1/model/info", expected="big"),
)


def litellm(server, provider, key=None):
    """Check a proxy that has the models of `litellm_models`, and perhaps a master key."""
    headers = {"authorization": f"Bearer {key}"} if key else {}
    calls, others = (
        tuple(_with(call, headers) for call in some) for some in (BIG + ALIASES, SMALL)
    )
    detours = Detours(calls=calls, witness=provider, sign="runs big-1")
    scope = Scope(kind="model", stopped="big", other="small", detours=detours, others=others)
    with UpGate(server, LITELLM_MASTER_KEY=key or "").running() as gate:
        check_scope(gate, server, scope)
