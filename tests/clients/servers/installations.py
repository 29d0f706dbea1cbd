"""The versions of the servers. `make clients` and `make first-minute` share these installations."""

from tests.clients.environments import Conda, Python

GGUF = Python("gguf", ("gguf==0.19.0",))  # writes the model for llama.cpp and Ollama
LLAMA_CPP = Conda("llama.cpp", ("llama.cpp=9222=cpu*",))
OLLAMA = Conda("ollama-server", ("ollama=0.24.0=cpu*",))
MLSERVER = Python("mlserver", ("mlserver==1.7.1",))
KSERVE = Python("kserve", ("kserve==0.21.0",))
BENTOML = Python("bentoml", ("bentoml==1.4.40",))
LITELLM = Python("litellm", ("litellm[proxy]==1.114.2",))
# The wheels of PyTorch on PyPI would add several gigabytes of CUDA libraries.
TRANSFORMERS = Conda(
    "transformers",
    ("python=3.12", "pytorch-cpu=2.14.1"),
    ("transformers[serving]==5.27.1", "pillow", "requests"),
)
