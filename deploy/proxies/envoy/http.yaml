# Envoy asks the gate over HTTP before it forwards a request. Tested with Envoy 1.40.
#
#     envoy -c http.yaml
#
# Clients connect to port 8080. The service listens on 127.0.0.1:8000, and for gRPC on port 8001.
static_resources:
  listeners:
    - name: clients
      address: {socket_address: {address: 0.0.0.0, port_value: 8080}}
      filter_chains:
        - filters:
            - name: envoy.filters.network.http_connection_manager
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
                stat_prefix: clients
                # Envoy writes X-Forwarded-For and X-Forwarded-Proto anew.
                use_remote_address: true
                # A client must not be able to send what looks like a header of the gate or of Envoy.
                early_header_mutation_extensions:
                  - name: envoy.http.early_header_mutation.header_mutation
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.http.early_header_mutation.header_mutation.v3.HeaderMutation
                      mutations:
                        - remove_on_match: {key_matcher: {safe_regex: {regex: "x[-_](epochgate|forwarded)[-_].*"}}}
                # Envoy asks once for each WebSocket, before the handshake.
                upgrade_configs: [{upgrade_type: websocket}]
                # A model may need longer than the default of five minutes for its first byte.
                stream_idle_timeout: 3600s
                # The gate decides about the path that the client has sent, and the service gets the
                # same. With prefix_rewrite or regex_rewrite, the service would get another path.
                route_config:
                  virtual_hosts:
                    - name: model
                      domains: ["*"]
                      routes:
                        # `timeout: 0s` turns off the limit of 15 seconds, which would cut streams.
                        - match: {prefix: /, grpc: {}}
                          route: {cluster: model-grpc, timeout: 0s}
                          # Envoy must not wait for the end of a gRPC stream before it asks.
                          typed_per_filter_config:
                            envoy.filters.http.ext_authz:
                              "@type": type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthzPerRoute
                              check_settings: {disable_request_body_buffering: true}
                        - match: {prefix: /}
                          route: {cluster: model, timeout: 0s}
                http_filters:
                  - name: envoy.filters.http.ext_authz
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz
                      transport_api_version: V3
                      # This must stay false. Otherwise all requests pass while the gate is down or slow.
                      failure_mode_allow: false
                      status_on_error: {code: ServiceUnavailable}
                      # Add this line if the policy reads the model from the body. Envoy then refuses
                      # larger bodies with status 413.
                      # with_request_body: {max_request_bytes: 1048576, allow_partial_message: false, pack_as_bytes: true}
                      # The gate needs all headers. A rule cannot deny a header that it does not see.
                      allowed_headers: {patterns: [{safe_regex: {regex: ".*"}}]}
                      http_service:
                        server_uri: {uri: "http://127.0.0.1:17003", cluster: epochgate, timeout: 0.5s}
                        path_prefix: /authz/envoy
                        # Keep these lines, with the space before `%`. If a question has the Content-Type
                        # of gRPC and the gate is down, Envoy answers the question itself as gRPC does,
                        # with status 200, and takes that for a permit. The space hides the type from
                        # Envoy, and the gate ignores it.
                        authorization_request:
                          headers_to_add: [{key: content-type, value: " %REQ(content-type)%"}]
                        # After a denial, the client gets all headers and the body of the gate's answer.
                        authorization_response:
                          allowed_upstream_headers: {patterns: [{prefix: x-epochgate-}]}
                          allowed_client_headers_on_success:
                            patterns:
                              - exact: x-epochgate-decision
                              - exact: x-epochgate-decision-id
                              - exact: x-epochgate-epoch
                              - exact: x-epochgate-observed
                              - exact: x-epochgate-receipt
                              - exact: x-epochgate-token
                  - name: envoy.filters.http.router
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
  clusters:
    - name: epochgate
      connect_timeout: 0.5s
      load_assignment:
        cluster_name: epochgate
        endpoints:
          - lb_endpoints:
              - endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: 17003}}}
    - name: model
      connect_timeout: 1s
      load_assignment:
        cluster_name: model
        endpoints:
          - lb_endpoints:
              - endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: 8000}}}
    - name: model-grpc
      connect_timeout: 1s
      typed_extension_protocol_options:
        envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
          "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
          explicit_http_config: {http2_protocol_options: {}}
      load_assignment:
        cluster_name: model-grpc
        endpoints:
          - lb_endpoints:
              - endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: 8001}}}
