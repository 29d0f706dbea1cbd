# What commit 3ee06c2 made policy.json of. Rules that no request can match were accepted then.
apiVersion: epochgate.io/v1alpha1
kind: GatePolicy
metadata: {name: signed-before}
spec:
  variables:
    - {name: host, expression: request.host}
  rules:
    - {name: template, action: deny, paths: ["/v1/files/{id}", "/v1/<id>", "/v1/100%", "/v1/a%00"]}
    - {name: method, action: deny, methods: [PROPFIND, TRACE], paths: [/v1/**]}
    - {name: chunked, action: deny, paths: [/v1/upload], headers: [{name: transfer-encoding, value: chunked}]}
    - {name: trial, action: deny, paths: [/v1/chat], headers: [{name: x-tier, value: trial}]}
    - name: port
      action: permit
      paths: [/port]
      matchConditions: [{name: c, expression: "request.host == 'chat.example.com:8000'"}]
    - name: port-lower
      action: permit
      paths: [/port-lower]
      matchConditions: [{name: c, expression: "request.host.lowerAscii() == 'chat.example.com:8000'"}]
    - name: port-list
      action: permit
      paths: [/port-list]
      matchConditions: [{name: c, expression: "request.host in ['a', 'chat.example.com:8000']"}]
    - name: port-map
      action: permit
      paths: [/port-map]
      matchConditions: [{name: c, expression: "{'chat.example.com:8000': true}[request.host]"}]
    - name: port-variable
      action: permit
      paths: [/port-variable]
      matchConditions: [{name: c, expression: "variables.host == 'chat.example.com:8000'"}]
    - name: port-end
      action: permit
      paths: [/port-end]
      matchConditions: [{name: c, expression: "request.host.endsWith(':8000')"}]
    - name: port-split
      action: permit
      paths: [/port-split]
      matchConditions: [{name: c, expression: "request.host.split(':')[1] == '8000'"}]
    - name: port-header
      action: permit
      paths: [/port-header]
      headers: [{name: host, value: "chat.example.com:8000"}]
    - name: port-raw
      action: permit
      paths: [/port-raw]
      matchConditions: [{name: c, expression: "request.headers.host == 'chat.example.com:8000'"}]
    - name: no-port
      action: permit
      paths: [/no-port]
      matchConditions: [{name: c, expression: "request.host == 'chat.example.com'"}]
    - name: headers
      action: permit
      paths: [/headers]
      headers: [{name: x-tier, value: gold}]
      matchConditions:
        - {name: debug, expression: "!('x-debug' in request.headers)"}
        - {name: json, expression: "request.headers.accept.contains('application/json')"}
    - {name: rest, action: permit, paths: [/v1/**]}
