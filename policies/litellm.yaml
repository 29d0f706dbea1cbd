# yaml-language-server: $schema=schemas/gatepolicy.v1alpha1.json
# The proxy of LiteLLM: inference through the APIs of OpenAI, Azure OpenAI, Anthropic and Gemini.
#
# The proxy has more than 1000 other operations on the same port. They manage keys, teams and
# models, store files, run tools, or pass any request on to a provider. No rule permits them.
apiVersion: epochgate.io/v1alpha1
kind: GatePolicy
metadata: {name: litellm}
spec:
  failurePolicy: Fail
  rules:
    # The deny rules come first, so that no permit rule below them can permit these routes.
    # LiteLLM takes the first segment of these paths for the name of an MCP server.
    - name: deny-tools
      action: deny
      paths: [/mcp, /mcp/**, /mcp-rest/**, /*/mcp, /*/mcp/**, /*/authorize]
    - name: deny-management
      action: deny
      paths:
        - /key/**
        - /user/**
        - /team/**
        - /config/**
        - /credentials/**
        - /guardrails/**
        - /management/**
    # These routes let a client talk to the provider directly, where the gate cannot stop it.
    - name: deny-direct-access
      action: deny
      methods: [POST]
      paths: [/realtime/*, /v1/realtime/*, /openai/v1/realtime/*]

    - name: permit-inference
      action: permit
      methods: [POST]
      paths:
        - /chat/completions
        - /v1/chat/completions
        - /completions
        - /v1/completions
        - /embeddings
        - /v1/embeddings
        - /responses
        - /v1/responses
        - /responses/compact
        - /v1/responses/compact
        - /moderations
        - /v1/moderations
        - /rerank
        - /v1/rerank
        - /decisions
        - /v1/decisions
        - /systemone
        - /v1/systemone
        - /ocr
        - /v1/ocr
        - /extraction
        - /v1/extraction
        - /audio/speech
        - /v1/audio/speech
        - /audio/transcriptions
        - /v1/audio/transcriptions
        - /images/generations
        - /v1/images/generations
        - /images/edits
        - /v1/images/edits
        - /v1/messages
        - /v2/rerank
        - /v1beta/models/*
        - /openai/deployments/*/chat/completions
        - /openai/deployments/*/completions
        - /openai/deployments/*/embeddings
      inFlight: cut
    - name: permit-realtime
      action: permit
      methods: [GET]
      paths:
        - /realtime
        - /v1/realtime
        - /realtime/translations
        - /v1/realtime/translations
        - /responses
        - /v1/responses
      headers: [{name: upgrade, value: websocket}]
      inFlight: cut
    - name: permit-responses
      action: permit
      methods: [GET]
      paths: [/responses/*, /v1/responses/*, /responses/*/input_items, /v1/responses/*/input_items]
      runs: stored-output
    - name: permit-deletion
      action: permit
      methods: [DELETE]
      paths: [/responses/*, /v1/responses/*]
      runs: nothing
    - name: permit-cancel
      action: permit
      methods: [POST]
      paths: [/responses/*/cancel, /v1/responses/*/cancel]
      runs: nothing
    # LiteLLM can send these prompts to the provider of the model, so halts apply to them.
    - name: permit-tokens
      action: permit
      methods: [POST]
      paths:
        - /responses/input_tokens
        - /v1/responses/input_tokens
        - /v1/messages/count_tokens
        - /utils/token_counter
    - name: permit-models
      action: permit
      methods: [GET, HEAD]
      paths: [/models, /v1/models, /models/*, /v1/models/*, /model/info, /v1/model/info]
      runs: nothing
    # The service answers CORS preflights, so its settings say which web pages may call it.
    # Remove this rule if no page of another origin needs the service.
    - name: permit-preflight
      action: permit
      methods: [OPTIONS]
      paths:
        - /chat/completions
        - /v1/chat/completions
        - /completions
        - /v1/completions
        - /embeddings
        - /v1/embeddings
        - /responses
        - /v1/responses
        - /moderations
        - /v1/moderations
        - /rerank
        - /v1/rerank
        - /audio/*
        - /v1/audio/*
        - /images/*
        - /v1/images/*
        - /models
        - /v1/models
        - /v1/messages
      runs: nothing
  model:
    maxBytes: 64KiB
    sources:
      - {body: model}
      - {path: "/openai/deployments/{model}/**"}
      - {path: "/v1beta/models/{model}:*"}
      # Some routes prefer the query to the body, and the others ignore it.
      - {query: model, means: further}
      - {body: fallbacks, means: further}
      - {body: context_window_fallbacks, means: further}
      - {body: content_policy_fallbacks, means: further}
      # The advisor of Anthropic's API is a tool that runs another model.
      - {body: tools.*.model, means: further}
      # These keys change the routing, or the request that LiteLLM sends to the provider.
      - {body: api_base, means: unknown}
      - {body: base_url, means: unknown}
      - {body: context_window_fallback_dict, means: unknown}
      - {body: custom_llm_provider, means: unknown}
      - {body: deployment_id, means: unknown}
      - {body: extra_body.model, means: unknown}
      - {body: litellm_credential_name, means: unknown}
      - {body: model_list, means: unknown}
      - {body: router_settings_override, means: unknown}
      - {body: user_config, means: unknown}
    separator: ","
  # LiteLLM can call the tools of MCP servers in its own configuration during a chat. Put a gate
  # before these servers, or remove this line, so that a halt of any tool stops all chats.
  tools: none
