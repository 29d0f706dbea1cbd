# Requirements, and what they installed. Written by `make clients ARGS=--page`.
a2a-sdk==1.4.1: [a2a-sdk==1.4.1, aiologic==0.17.1, annotated-types==0.8.0, anyio==4.16.0, certifi==2026.10.19.post1,
  cffi==2.1.1, charset-normalizer==3.5.3, cryptography==51.0.1, culsans==0.11.0, google-api-core==2.46.2,
  google-auth==2.63.7, googleapis-common-protos==1.76.0, h11==0.16.0, httpcore==1.0.9, httpx==0.29.0,
  idna==3.22, json-rpc==1.15.3, opentelemetry-api==1.46.2, packaging==26.4, proto-plus==1.29.0, protobuf==7.37.1,
  pyasn1==0.6.5, pyasn1-modules==0.4.2, pycparser==3.12, pydantic==2.14.4, pydantic-core==2.50.5, requests==2.34.2,
  sniffio==1.3.1, typing-extensions==4.16.0, typing-inspection==0.4.5, urllib3==2.8.1, wrapt==2.5.2]
anthropic==2.25.0: [annotated-types==0.8.0, anthropic==2.25.0, anyio==4.16.0, docstring-parser==0.18.0,
  h11==0.16.0, httpcore2==2.18.2, httpx2==2.18.2, idna==3.22, jiter==0.21.0, opentelemetry-api==1.46.2,
  pydantic==2.14.4, pydantic-core==2.50.5, sniffio==1.3.1, truststore==0.10.5, typing-extensions==4.16.0,
  typing-inspection==0.4.5]
huggingface-hub==2.8.0: [anyio==4.16.0, click==8.5.1, filelock==4.7.0, fsspec==2026.9.0, h11==0.16.0,
  hf-xet==1.8.2, httpcore2==2.18.2, httpx2==2.18.2, huggingface-hub==2.8.0, idna==3.22, packaging==26.4,
  pyyaml==6.0.5, tqdm==4.70.2, truststore==0.10.5, typing-extensions==4.16.0]
langchain-openai==1.8.11: [annotated-types==0.8.0, anyio==4.16.0, certifi==2026.10.19.post1, charset-normalizer==3.5.3,
  distro==1.9.0, h11==0.16.0, httpcore==1.0.9, httpcore2==2.18.2, httpx==0.29.0, httpx2==2.18.2, idna==3.22,
  jiter==0.21.0, jsonpatch==1.49, jsonpointer==3.13, langchain-core==1.9.6, langchain-openai==1.8.11,
  langchain-protocol==0.0.22, langsmith==0.18.3, meteorjson==3.13.0, openai==3.76.1, packaging==26.4,
  pydantic==2.14.4, pydantic-core==2.50.5, pyyaml==6.0.5, regex==2026.12.23, requests==2.34.2, requests-toolbelt==1.0.0,
  sniffio==1.3.1, tenacity==9.2.1, tiktoken==0.14.0, truststore==0.10.5, typing-extensions==4.16.0,
  typing-inspection==0.4.5, urllib3==2.8.1, uuid-utils==1.3.0, websockets==17.4, xxhash==4.1.0, zstandard==0.26.0]
mcp==2.4.1: [annotated-types==0.8.0, anyio==4.16.0, attrs==26.1.0, cffi==2.1.1, click==8.5.1, cryptography==51.0.1,
  h11==0.16.0, httpcore2==2.18.2, httpx2==2.18.2, idna==3.22, jsonschema==4.26.0, jsonschema-specifications==2025.9.1,
  mcp==2.4.1, mcp-types==2.4.1, opentelemetry-api==1.46.2, pycparser==3.12, pydantic==2.14.4, pydantic-core==2.50.5,
  pyjwt==2.15.1, python-multipart==0.0.37, referencing==0.37.0, rpds-py==2026.9.1, sse-starlette==4.0.1,
  starlette==1.11.2, truststore==0.10.5, typing-extensions==4.16.0, typing-inspection==0.4.5, uvicorn==0.58.0]
ollama==0.6.5: [annotated-types==0.8.0, anyio==4.16.0, certifi==2026.10.19.post1, h11==0.16.0, httpcore==1.0.9,
  httpx==0.29.0, idna==3.22, ollama==0.6.5, pydantic==2.14.4, pydantic-core==2.50.5, typing-extensions==4.16.0,
  typing-inspection==0.4.5]
openai==3.54.0: [annotated-types==0.8.0, anyio==4.16.0, h11==0.16.0, httpcore2==2.18.2, httpx2==2.18.2,
  idna==3.22, jiter==0.21.0, openai==3.54.0, pydantic==2.14.4, pydantic-core==2.50.5, sniffio==1.3.1,
  truststore==0.10.5, typing-extensions==4.16.0, typing-inspection==0.4.5]
tritonclient[http]==2.75.0: [aiohappyeyeballs==2.7.1, aiohttp==3.14.5, aiosignal==1.4.0, attrs==26.1.0,
  brotli==1.2.1, certifi==2026.10.19.post1, frozenlist==1.8.0, gevent==26.9.0, geventhttpclient==2.6.2,
  greenlet==3.3.2, idna==3.22, ml-dtypes==0.5.4, multidict==7.3.0, numpy==2.4.6, propcache==0.5.4, python-rapidjson==1.26,
  tritonclient==2.75.0, typing-extensions==4.16.0, urllib3==2.8.1, yarl==1.25.1, zope-event==6.2, zope-interface==8.7]
websockets==17.4: [websockets==17.4]
