# yaml-language-server: $schema=schemas/gatepolicy.v1alpha1.json
# A BentoML service. Each of its APIs has a path of its own, such as /summarize, so this policy
# permits every path with one segment. Replace the * by the names of the APIs that clients need, and
# add the paths of custom routes and mounted applications.
apiVersion: epochgate.io/v1alpha1
kind: GatePolicy
metadata: {name: bentoml}
spec:
  failurePolicy: Fail
  rules:
    # The deny rules come first, so that no permit rule below them can permit these routes.
    # Services that other services depend on accept pickled objects, which can run any code.
    - name: deny-pickle
      action: deny
      paths: [/**]
      headers: [{name: content-type, value: application/vnd.bentoml+pickle}]
    - name: deny-api-docs
      action: deny
      paths: [/, /docs.json, /assets/**, /static_content/**]

    - name: permit-inference
      action: permit
      methods: [POST]
      paths: [/*]
      inFlight: cut
    # A task that was submitted continues when the gate closes.
    - name: permit-tasks
      action: permit
      methods: [POST]
      paths: [/*/submit, /*/retry]
    - name: permit-status
      action: permit
      methods: [GET]
      paths: [/*/status]
      runs: nothing
    - name: permit-results
      action: permit
      methods: [GET]
      paths: [/*/get]
      runs: stored-output
    - name: permit-cancel
      action: permit
      methods: [PUT]
      paths: [/*/cancel]
      runs: nothing
    # BentoML's client reads /schema.json before its first call.
    - name: permit-schema
      action: permit
      methods: [GET, HEAD]
      paths: [/schema.json]
      runs: nothing
    # The service answers CORS preflights, so its settings say which web pages may call it.
    # Remove this rule if no page of another origin needs the service.
    - name: permit-preflight
      action: permit
      methods: [OPTIONS]
      paths: [/**]
      runs: nothing
  # Requests do not name the models of a service, so a halt of any model stops them. To change this,
  # name the model with `onlyModel` in the route table.
  tools: none
