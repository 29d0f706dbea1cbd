{{- /*
Restores the probes and hooks that Istio's injector has rewritten (rule 5 of files/pod.yaml).
sidecar/kubernetes/injector/istio_probes.py does the same in Python.
*/}}

{{- /* Entries of `variables`. CEL has no JSON parser, so regular expressions read Istio's list. */}}
{{- define "epochgate.istioVariables" -}}
- name: istioLists
  expression: >-
    {{- range $list := list "initContainers" "containers" }}
    object.spec.?{{ $list }}.orValue([]).transformList(i, c,
      c.name == 'istio-proxy'
        && c.?env.orValue([]).exists(e, e.name == 'ISTIO_KUBE_APP_PROBERS' && e.?value.orValue('') != ''),
      c.env.transformList(j, e, e.name == 'ISTIO_KUBE_APP_PROBERS',
        {'at': '/spec/{{ $list }}/' + string(i) + '/env/' + string(j), 'text': string(e.?value.orValue(''))})[0]) +
    {{- end }}
    []
- name: istioHandlers
  expression: >-
    {{- range $list := list "initContainers" "containers" }}
    {{- range $at := list "startupProbe" "livenessProbe" "readinessProbe" "lifecycle/postStart" "lifecycle/preStop" }}
    object.spec.?{{ $list }}.orValue([]).transformList(i, c,
      c.?{{ replace "/" ".?" $at }}.?httpGet.?path.orValue('').matches('^/app-(health|lifecycle)/[a-z0-9-]+/[a-z]+$'),
      {'at': '/spec/{{ $list }}/' + string(i) + '/{{ $at }}', 'path': string(c.{{ replace "/" "." $at }}.httpGet.path)}) +
    {{- end }}
    {{- end }}
    []
- name: istioOriginals
  expression: >-
    variables.istioHandlers.map(h, {'at': h.at, 'entry': variables.istioLists[0].text
      .find('"' + h.path + r'":\{"(httpGet|tcpSocket|grpc)":\{("[^"]*"|[^"{}])*')}
    ).filter(h, h.entry.matches('"port":[0-9]{1,5}(,|$)')).map(h, {
      'at': h.at, 'field': h.entry.find(r'\{"[a-zA-Z]+').substring(2),
      'port': h.entry.find('"port":[0-9]+').find('[0-9]+'),
      'scheme': h.entry.contains('"scheme":"HTTPS"') ? 'HTTPS' : 'HTTP',
      'text': h.entry.find('"(path|service)":"[^"]*').find('[^"]*$')
        .replace('\\u0026', '&').replace('\\u003c', '<').replace('\\u003e', '>')}
    ).filter(h, !h.text.contains('\\'))
{{- end }}

{{- /* A list of JSON patches. Istio leaves the host and the headers in a rewritten httpGet. */}}
{{- define "epochgate.istioPatches" -}}
{{- range $key, $value := dict "path" "h.text" "port" "int(h.port)" "scheme" "h.scheme" -}}
variables.istioOriginals.filter(h, h.field == 'httpGet').map(h,
  JSONPatch{op: 'add', path: h.at + '/httpGet/{{ $key }}', value: {{ $value }}}) +
{{ end -}}
variables.istioOriginals.filter(h, h.field != 'httpGet').map(h, JSONPatch{op: 'remove', path: h.at + '/httpGet'}) +
variables.istioOriginals.filter(h, h.field == 'tcpSocket').map(h,
  JSONPatch{op: 'add', path: h.at + '/tcpSocket', value: {'port': int(h.port)}}) +
variables.istioOriginals.filter(h, h.field == 'grpc').map(h,
  JSONPatch{op: 'add', path: h.at + '/grpc', value: {'port': dyn(int(h.port)), 'service': dyn(h.text)}}) +
(size(variables.istioOriginals) == 0 || size(variables.istioOriginals) < size(variables.istioHandlers) ? []
  : [JSONPatch{op: 'remove', path: variables.istioLists[0].at}])
{{- end }}
