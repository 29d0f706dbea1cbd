{{- /*
Refuses each new pod that lacks the gate or could go around it. The API server evaluates this policy after
all injectors, and without any pod of ours. sidecar/kubernetes/checks/ has the same rules in Python.
*/}}
{{- define "epochgate.admission.pods" -}}
{{- $pod := include "epochgate.pod" . | fromYaml }}
{{- $rules := .Files.Get "files/admission.yaml" | fromYaml }}
{{- $names := dict }}
{{- range $mode, $settings := $pod.modes }}
  {{- $list := list }}
  {{- range $settings.containers }}{{ $list = append $list (get $pod .).name }}{{ end }}
  {{- $_ := set $names $mode $list }}
{{- end }}
{{- $user := $pod.gate.securityContext.runAsUser }}
matchConstraints:
  resourceRules:
    - {operations: [CREATE], resources: [pods]}
variables:
{{ include "epochgate.podVariables" . }}
- {name: ownNames, expression: {{ printf "%s[string(variables.mode)]" (toJson $names) | quote }}}
- {name: own, expression: "variables.initContainers.filter(c, c.name in variables.ownNames)"}
- name: others
  expression: variables.initContainers.filter(c, !(c.name in variables.ownNames)) + object.spec.containers
- name: meshContainers
  expression: >-
    variables.others.filter(c, {{ include "epochgate.admission.hasMeshImage" . }}
    && (!has(c.command) || size(c.command) == 1 && c.command[0] in {{ toJson .Values.admission.meshCommands }}))
- {name: meshNames, expression: "variables.meshContainers.map(c, c.name)"}
- name: meshInitNames
  expression: >-
    variables.meshContainers.filter(c, !has(c.envFrom)
    && c.?env.orValue([]).all(e, !e.name.matches({{ toJson $rules.programVariables }}))
    && c.?volumeMounts.orValue([]).all(m, m.mountPath.matches({{ toJson $rules.plainPath }})
    && !m.mountPath.matches({{ toJson $rules.programPaths }}))
    && [c.?lifecycle.?postStart.?exec.?command.orValue([]), c.?lifecycle.?preStop.?exec.?command.orValue([]),
    c.?startupProbe.?exec.?command.orValue([]), c.?livenessProbe.?exec.?command.orValue([]),
    c.?readinessProbe.?exec.?command.orValue([])].all(words, size(words) == 0
    || words.join(' ').matches({{ toJson $rules.meshHooks }}))).map(c, c.name)
- name: reservedUsers
  expression: "[{{ $user }}] + (variables.mode == 'redirect' ? {{ values $pod.meshProxies | sortAlpha | join ", " | printf "[%s]" }} : [])"
- {name: excludedEntries, expression: "variables.exclude.split(',').filter(entry, entry != '')"}
{{ include "epochgate.admission.containerVariables" . }}
{{- $differences := list }}
{{- range $key := $pod.modes.redirect.containers }}
{{ include "epochgate.admission.containerDifferences" (dict "root" $ "rules" $rules "key" $key "container" (get $pod $key)) }}
{{- $differences = append $differences (printf "variables.%sDifferences" $key) }}
{{- end }}
{{ include "epochgate.admission.podDifferences" (dict "pod" $pod "rules" $rules) }}
- name: serviceNameFaults
  expression: >-
    [variables.service].filter(name, !(name in namespaceObject.metadata.?annotations[?'epochgate.io/services']
    .orValue(name).split(',').map(entry, entry.trim())))
- name: excludedPortFaults
  expression: >-
    variables.excludedEntries.filter(entry, !(entry in namespaceObject.metadata
    .?annotations[?'epochgate.io/allow-exclude-ports'].orValue('').split(',').map(one, one.trim())))
- name: missingGateFaults
  expression: variables.ownNames.filter(name, !variables.own.exists(c, c.name == name))
- name: alteredGateFaults
  expression: {{ join " + " $differences }} + variables.podDifferences
- name: meshProxyFaults
  expression: >-
    variables.others.map(c, c.name).filter(name, name in {{ keys $pod.meshProxies | sortAlpha | toJson }}
    && !(name in variables.meshNames))
- name: userFaults
  expression: >-
    [object.spec.?securityContext.?runAsUser.orValue(0)].filter(user, user in variables.reservedUsers)
    .map(user, string(user) + ' of the pod') + variables.containerUserFaults
- name: orderFaults
  expression: >-
    [variables.initContainers.map(c, c.name).filter(name, !(name in variables.meshNames))].map(names,
    names.indexOf(variables.ownNames[size(variables.ownNames) - 1]) < size(variables.ownNames) ? []
    : names.filter(name, !(name in variables.ownNames)))[0]
- name: secretFaults
  expression: >-
    (variables.initContainers + object.spec.containers).filter(c, {{ include "epochgate.admission.readsSecret" . }})
    .map(c, 'the container ' + c.name)
    + object.spec.?volumes.orValue([]).filter(v, !(v.name in variables.gateVolumes) && sets.intersects(
    ['epochgate-credentials', 'epochgate-accounts'],
    [v.?secret.?secretName.orValue(''), v.?csi.?nodePublishSecretRef.?name.orValue('')]
    + v.?projected.?sources.orValue([]).map(s, s.?secret.?name.orValue('')))).map(v, 'the volume ' + v.name)
- name: hostPathFaults
  expression: >-
    object.spec.?volumes.orValue([]).filter(v, has(v.hostPath) && (!v.hostPath.path.matches({{ toJson $rules.plainPath }})
    || v.hostPath.path.matches({{ toJson $rules.guardedHostPaths }}))).map(v, v.name)
- name: hostPortFaults
  expression: >-
    (variables.initContainers + object.spec.containers).map(c, c.?ports.orValue([]).filter(p, has(p.hostPort)
    && (p.containerPort in {{ toJson $pod.reservedPorts }} || variables.excludedEntries.exists(entry,
    p.containerPort >= int(entry.split('-')[0]) && p.containerPort <= int((entry + '-' + entry).split('-')[1])))
    )).filter(found, size(found) > 0).map(found, string(found[0].containerPort))
- name: sysctlFaults
  expression: >-
    object.spec.?securityContext.?sysctls.orValue([]).map(s, s.name).filter(name, name.endsWith('route_localnet'))
validations:
{{ include "epochgate.refusals" . }}
{{- include "epochgate.admission.validations" (dict "messages" $rules.pods "names" (list
  "serviceName" "excludedPort" "missingGate" "alteredGate" "meshProxy" "privileged" "capability" "user" "order"
  "volume" "secret" "hostPath" "hostPort" "sysctl")) }}
{{- end }}

{{- include "epochgate.admission.policy" (dict "root" . "name" "epochgate-pods" "spec" (include "epochgate.admission.pods" .)) }}
