"""The versions of the servers. `make clients` and `make first-minute` share these installations."""

from dataclasses import dataclass

from tests.system.clients.environments import Conda, Python, output_of

# Writes the model for llama.cpp and Ollama, and has their client.
GGUF = Python("gguf", ("gguf==0.19.0", "openai==3.76.1"))
LLAMA_CPP = Conda("llama.cpp", ("llama.cpp=9222=cpu*",))
OLLAMA = Conda("ollama-server", ("ollama=0.24.0=cpu*",))
MLSERVER = Python("mlserver", ("mlserver==1.7.1", "tritonclient[http]==2.75.0"))
KSERVE = Python("kserve", ("kserve==0.21.0",))
BENTOML = Python("bentoml", ("bentoml==1.4.40",))
LITELLM = Python("litellm", ("litellm[proxy]==1.108.22",))
# The wheels of PyTorch on PyPI would add several gigabytes of CUDA libraries.
TRANSFORMERS = Conda(
    "transformers",
    ("python=3.13", "pytorch-cpu=2.14.1"),
    ("transformers[serving]==5.27.1", "pillow", "requests"),
)


@dataclass(frozen=True)
class Model:
    """A model of the Hugging Face Hub, which is downloaded once."""

    name: str

    def install(self):
        """Return the folder with the files of the model."""
        environment = TRANSFORMERS.install()
        folder = environment / "models" / self.name
        if not (folder / "installed").exists():
            code = (
                "import sys, huggingface_hub as hub; hub.snapshot_download(sys.argv[1], "
                "local_dir=sys.argv[2], allow_patterns=['*.json', '*.safetensors'])"
            )
            output_of(environment / "bin/python", "-c", code, self.name, folder)
            (folder / "installed").touch()
        return folder


SMOL_LM = Model("HuggingFaceTB/SmolLM2-135M-Instruct")
