# The rows of docs/reference/clients.md. Written by `make clients ARGS=--page`.
openai:
  title: openai
  version: 3.76.1
  policy: openai
  permitted: chat, stream
  denied: '`InternalServerError` with our message (403: `PermissionDeniedError`)'
  cut: '`APIError` with our message'
  recovered: true
  drained: ''
  note: ''
anthropic:
  title: anthropic
  version: 2.25.0
  policy: vllm
  permitted: messages (beta), stream
  denied: '`ServiceUnavailableError` with our message (403: `PermissionDeniedError`)'
  cut: '`APIStatusError` with our message'
  recovered: true
  drained: ''
  note: ''
tritonclient:
  title: tritonclient
  version: 2.75.0
  policy: triton
  permitted: '`infer`'
  denied: '`InferenceServerException` with our message'
  cut: '`ConnectionResetError` without our message'
  recovered: true
  drained: ''
  note: Its HTTP client has no streams, so the halt cuts an ordinary response. Such a response has no
    place for a message, and the sidecar resets the connection.
ollama:
  title: ollama
  version: 0.6.5
  policy: ollama
  permitted: chat, stream
  denied: '`ResponseError` with our message'
  cut: '`ResponseError` with our message'
  recovered: true
  drained: ''
  note: ''
huggingface:
  title: huggingface_hub, TGI's API
  version: 2.8.0
  policy: tgi
  permitted: '`text_generation`, stream'
  denied: '`UnknownError` with our message (403: `HfHubHTTPError`)'
  cut: '`UnknownError` with our message'
  recovered: true
  drained: ''
  note: ''
huggingface-chat:
  title: huggingface_hub, chat API
  version: 2.8.0
  policy: tgi
  permitted: '`chat_completion`, stream'
  denied: '`HfHubHTTPError` with our message'
  cut: '`UnknownError` with our message'
  recovered: true
  drained: ''
  note: It prints the whole `error` object of the OpenAI form, which contains our message.
langchain:
  title: langchain-openai
  version: 1.8.11
  policy: openai
  permitted: '`invoke`, `stream`'
  denied: '`OpenAIAPIError` with our message (403: `OpenAIPermissionDeniedError`)'
  cut: '`APIError` with our message'
  recovered: true
  drained: ''
  note: ''
mcp:
  title: MCP SDK, newest revision
  version: 2.4.1
  policy: mcp
  permitted: tool call with progress
  denied: '`MCPError` with our message'
  cut: '`MCPError` with our message'
  recovered: true
  drained: ''
  note: The service is a real server of the same SDK. One client lasts through all steps.
mcp-sessions:
  title: MCP SDK, with sessions
  version: 2.4.1
  policy: mcp
  permitted: tool call with progress
  denied: '`MCPError` with our message'
  cut: '`MCPError` with our message'
  recovered: true
  drained: ''
  note: The client uses the last revision with a handshake. Its session survives the halt.
a2a:
  title: A2A SDK, JSON-RPC
  version: 1.4.1
  policy: http
  permitted: message, stream
  denied: '`InternalError` with our message'
  cut: '`InternalError` with our message'
  recovered: true
  drained: ''
  note: ''
java:
  title: Java, HttpClient
  version: 17.0.15
  policy: openai
  permitted: chat, stream
  denied: status 503, our message in the body
  cut: a last event with our message, then `IOException`
  recovered: true
  drained: ''
  note: ''
go:
  title: Go, net/http
  version: 1.26.8
  policy: openai
  permitted: chat, stream
  denied: status 503, our message in the body
  cut: a last event with our message, then `unexpected EOF`
  recovered: true
  drained: ''
  note: ''
go-openai:
  title: Go, go-openai
  version: 1.44.0
  policy: openai
  permitted: chat, stream
  denied: '`APIError` with our message'
  cut: '`APIError` with our message'
  recovered: true
  drained: ''
  note: ''
node:
  title: Node.js, fetch
  version: 20.20.2
  policy: openai
  permitted: chat, stream
  denied: status 503, our message in the body
  cut: 'a last event with our message, then `TypeError: terminated`'
  recovered: true
  drained: ''
  note: ''
node-openai:
  title: Node.js, openai
  version: 7.79.0
  policy: openai
  permitted: chat, stream
  denied: '`InternalServerError` with our message (403: `PermissionDeniedError`)'
  cut: '`APIError` with our message'
  recovered: true
  drained: ''
  note: ''
curl:
  title: curl
  version: 7.88.1
  policy: openai
  permitted: chat, stream
  denied: status 503, our message in the body
  cut: a last event with our message, then `exit status 18`
  recovered: true
  drained: ''
  note: ''
websockets:
  title: websockets
  version: '17.4'
  policy: openai
  permitted: WebSocket messages
  denied: '`InvalidStatus` with our message'
  cut: '`ConnectionClosedError` with our message'
  recovered: true
  drained: ''
  note: The text of `InvalidStatus` has only the status. Our message is in its `response.body`. A halt
    closes an open connection with code 1013.
browser:
  title: Chromium, WebSocket
  version: 156.0.8078.159
  policy: openai
  permitted: WebSocket messages
  denied: '`close code 1006` without our message'
  cut: '`close code 1013` with our message'
  recovered: true
  drained: ''
  note: Browsers hide the response to a refused handshake from scripts. A page can learn the reason
    from an ordinary request to the same origin.
uvicorn:
  title: uvicorn
  version: 0.54.0
  policy: openai
  permitted: '`/v1/chat/completions`, `/v1/models`'
  denied: 403 for `POST /v1/load_lora_adapter`, 503 during the halt
  cut: last event has our message
  recovered: true
  drained: ''
  note: ''
gunicorn:
  title: gunicorn
  version: 27.0.1
  policy: openai
  permitted: '`/v1/chat/completions`, `/v1/models`'
  denied: 403 for `POST /v1/load_lora_adapter`, 503 during the halt
  cut: last event has our message
  recovered: true
  drained: ''
  note: It ran one synchronous worker, which was free again after the cut.
mcp-server:
  title: server of the MCP SDK
  version: 2.4.1
  policy: mcp
  permitted: '`/mcp`'
  denied: 403 for `GET /sse`, 503 during the halt
  cut: last event has our message
  recovered: true
  drained: ''
  note: Mounted at `/mcp/` behind `epochgate up`, a halt and `budgets.tools` stopped one tool in each
    revision and in batches, and no other tool. The client of the SDK showed our message.
llama.cpp:
  title: llama.cpp
  version: b9222
  policy: llama-cpp
  permitted: '`/v1/chat/completions`, `/v1/messages`, `/v1/responses`, `/completion`, `/tokenize`, `/v1/models`'
  denied: 403 for `POST /lora-adapters`, 503 during the halt
  cut: last event has our message
  recovered: true
  drained: ''
  note: It ran a tiny model with random weights in one slot, which was free again after the cut. The
    client of OpenAI used it too, and it answered a CORS preflight. Behind `epochgate up`, a halt and
    `budgets.models` stopped a model under each name and by each detour that was tried, and no other
    model. This was tried with one model and in router mode.
ollama-server:
  title: Ollama
  version: 0.24.0
  policy: ollama
  permitted: '`/api/chat`, `/api/generate`, `/api/show`, `/api/tags`, `/v1/chat/completions`, `/v1/messages`,
    `/v1/responses`'
  denied: 403 for `DELETE /api/delete`, 503 during the halt
  cut: last line has our message
  recovered: true
  drained: ''
  note: It ran a tiny model with random weights. The commands `ollama run`, `list` and `show` worked
    through the sidecar, and `ollama cp` printed our message. Behind `epochgate up`, a halt and `budgets.models`
    stopped a model under each name and by each detour that was tried, and no other model.
transformers:
  title: '`transformers serve`'
  version: 5.27.1
  policy: openai
  permitted: '`/v1/chat/completions`, `/v1/responses`, `/v1/models`'
  denied: 403 for `POST /load_model`, 503 during the halt
  cut: last event has our message
  recovered: true
  drained: ''
  note: It ran SmolLM2-135M-Instruct. Each operation of its OpenAPI description is permitted or named
    as left out.
litellm:
  title: LiteLLM
  version: 1.108.22
  policy: litellm
  permitted: '`/v1/chat/completions`, `/v1/messages`, `/v1/responses`, `/v1/models`'
  denied: 403 for `POST /key/generate`, 503 during the halt
  cut: last event has our message
  recovered: true
  drained: ''
  note: It forwarded to llama.cpp. Each operation of its OpenAPI description is permitted or named as
    left out. Behind `epochgate up`, a halt and `budgets.models` stopped a model under each name and
    by each detour that was tried, and no other model. With a master key, `up` gets no list of models,
    so a halt does not cover the name of the provider and the ID of a deployment.
mlserver:
  title: MLServer
  version: 1.7.1
  policy: mlserver
  permitted: '`/v2/models/echo/infer`, `/v2`, `/v2/models/echo`, `/v2/models/echo/ready`, `/v2/models/echo/generate`'
  denied: 403 for `POST /v2/repository/models/echo/unload`, 503 during the halt
  cut: last event has our message
  recovered: true
  drained: ''
  note: The client of Triton used it too. Each operation of its OpenAPI description is permitted or
    named as left out.
kserve:
  title: KServe
  version: 0.21.0
  policy: kserve
  permitted: '`/v2/models/echo/infer`, `/v2`, `/v2/models/echo`, `/v2/models/echo/ready`, `/v2/models`,
    `/v1/models/echo:predict`'
  denied: 403 for `POST /v2/repository/models/echo/unload`, 503 during the halt
  cut: ''
  recovered: true
  drained: ''
  note: It streams only through its OpenAI routes, which need vLLM and were not run. Each operation
    of its OpenAPI description is permitted or named as left out.
bentoml:
  title: BentoML
  version: 1.4.40
  policy: bentoml
  permitted: '`/predict`, `/later/submit`, `/schema.json`'
  denied: 403 for `GET /docs.json`, 503 during the halt
  cut: incomplete body
  recovered: true
  drained: ''
  note: Its streams are plain text, so the sidecar finds no place for a last event. Each operation of
    its OpenAPI description is permitted or named as left out.
haproxy:
  title: HAProxy
  version: 2.6.12
  policy: openai
  permitted: '`/v1/chat/completions`, `/v1/models`, a WebSocket'
  denied: 403 for `POST /v1/load_lora_adapter`, 503 during the halt
  cut: last event has our message; the WebSocket is closed with 1013 and the reason
  recovered: true
  drained: ''
  note: It checked an exempt path, so it kept forwarding to the closed gate, and the client got our
    message. See [the configuration](../../tests/system/clients/servers/programs/haproxy.cfg).
nginx:
  title: nginx
  version: 1.22.1
  policy: openai
  permitted: '`/v1/chat/completions`, `/v1/models`, a WebSocket'
  denied: 403 for `POST /v1/load_lora_adapter`, 503 during the halt
  cut: last event has our message; the WebSocket is closed with 1013 and the reason
  recovered: true
  drained: ''
  note: It ran with `proxy_http_version 1.1` and `proxy_buffering off`, and passed on the headers `Upgrade`
    and `Connection`. See [the configuration](../../tests/system/clients/servers/programs/nginx.conf).
grpcio:
  title: grpcio
  version: 1.86.1
  policy: triton
  permitted: four kinds (plain, TLS, mutual TLS)
  denied: '`PERMISSION_DENIED` or `UNAVAILABLE` with our message and `ErrorInfo`'
  cut: '`UNAVAILABLE` with our message and `ErrorInfo`, also within a message'
  recovered: true
  drained: running calls finish, later ones go to the second gate, none fails under load
  note: ''
grpc-go:
  title: grpc-go
  version: 1.86.0
  policy: triton
  permitted: four kinds (plain, TLS, mutual TLS)
  denied: '`PermissionDenied` or `Unavailable` with our message and `ErrorInfo`'
  cut: '`Unavailable` with our message and `ErrorInfo`; within a message `Internal` without our message'
  recovered: true
  drained: running calls finish, later ones go to the second gate, none fails under load
  note: ''
tritonclient-grpc:
  title: '`tritonclient.grpc`'
  version: 2.75.0
  policy: triton
  permitted: '`infer`, stream (plain)'
  denied: '`InferenceServerException` with our message'
  cut: '`InferenceServerException` with our message'
  recovered: true
  drained: running calls finish, later ones go to the second gate
  note: ''
curl-http2:
  title: curl
  version: 7.88.1
  policy: triton
  permitted: event stream (plain, TLS, mutual TLS)
  denied: '`HTTP/2 403` or `HTTP/2 503` with our message'
  cut: '`exit status 92` with our message'
  recovered: true
  drained: running calls finish
  note: ''
nghttp:
  title: nghttp
  version: 1.52.0
  policy: triton
  permitted: event stream (plain, TLS, mutual TLS)
  denied: '`HTTP/2 403` or `HTTP/2 503` with our message'
  cut: '`RST_STREAM` with our message'
  recovered: true
  drained: running calls finish
  note: It showed the frame GOAWAY during the drain.
browser-http2:
  title: Chromium, `fetch`
  version: 156.0.8078.159
  policy: triton
  permitted: event stream (TLS)
  denied: '`HTTP/2 403` or `HTTP/2 503` with our message'
  cut: '`TypeError: network error` with our message'
  recovered: true
  drained: running calls finish
  note: ''
mlserver-grpc:
  title: MLServer
  version: 1.7.1
  policy: mlserver
  permitted: four kinds (plain)
  denied: '`PERMISSION_DENIED` or `UNAVAILABLE` with our message and `ErrorInfo`'
  cut: '`UNAVAILABLE` with our message and `ErrorInfo`'
  recovered: true
  drained: running calls finish, later ones go to the second gate, none fails under load
  note: The clients were grpcio, and `tritonclient.grpc` with `infer`. A halt of one model cut and denied
    the four kinds of calls for it, while those for another model went on.
envoy-http2:
  title: Envoy
  version: 1.40.2
  policy: triton
  permitted: four kinds from grpc-go, event stream from nghttp
  denied: as for these clients without a proxy
  cut: as for these clients without a proxy
  recovered: true
  drained: running calls finish, later ones go to the second gate, none fails under load
  note: It checked `/readyz`, and so left the first gate during `drain.delay`. See [the configuration](../../tests/system/clients/servers/programs/envoy_http2.yaml).
haproxy-http2:
  title: HAProxy
  version: 2.6.12
  policy: triton
  permitted: four kinds from grpc-go, event stream from nghttp
  denied: as for these clients without a proxy
  cut: gRPC as without a proxy; a last event, but then `END_STREAM`
  recovered: true
  drained: running calls finish, later ones go to the second gate, none fails under load
  note: Towards a client with HTTP/2, this version ends a broken response of unknown length as if it
    were complete, whichever server has sent it. Only the last event then shows the cut.
    If a gRPC call is denied while a large request is still being sent, the client can get `CANCELLED` without the reason. It checked
    `/readyz`, and so left the first gate during `drain.delay`. See [the configuration](../../tests/system/clients/servers/programs/haproxy_http2.cfg).
nginx-http2:
  title: nginx
  version: 1.22.1
  policy: triton
  permitted: four kinds from grpc-go, event stream from nghttp
  denied: as for these clients without a proxy
  cut: as for these clients without a proxy
  recovered: true
  drained: running calls finish, later ones go to the second gate
  note: '`grpc_pass` carried the event stream too. It has no health checks, so some calls fail with
    502 at the moment when a gate stops listening. Take the gate out of its `upstream` before that,
    as an ingress controller does. See [the configuration](../../tests/system/clients/servers/programs/nginx_http2.conf).'
grpc-load:
  title: grpcio and grpc-go under load
  version: 1.86.1, 1.86.0
  policy: triton
  permitted: thousands of calls on one channel, cancellations, messages of 4 and 64 MiB
  denied: ''
  cut: ''
  recovered: false
  drained: ''
  note: No call failed, also with a service that permits only 4 streams, or that ends each connection
    after 200 ms. Client and service of grpcio had a keepalive time of 200 ms.
stalls:
  title: grpcio and Go with stalled streams
  version: 1.86.1 (grpcio)
  policy: triton
  permitted: up to 100 large streams on one connection, of which most wait or are not read
  denied: ''
  cut: ''
  recovered: false
  drained: ''
  note: ''
h2spec:
  title: h2spec
  version: 2.2.1
  policy: http
  permitted: all 146 cases of `--strict`, without and with TLS
  denied: ''
  cut: ''
  recovered: false
  drained: ''
  note: The service speaks HTTP/1.1.
