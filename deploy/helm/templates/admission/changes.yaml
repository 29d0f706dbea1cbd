{{- /*
Refuses changes of pods that would open a way around the gate. It compares a pod only with what the pod was
before, so pods that are older than the label or than an upgrade can still be labelled, resized and deleted.
*/}}
{{- define "epochgate.admission.changes" -}}
{{- $pod := include "epochgate.pod" . | fromYaml }}
{{- $rules := .Files.Get "files/admission.yaml" | fromYaml }}
matchConstraints:
  resourceRules:
    {{- /* An update of the status can change annotations and labels, too. */}}
    - {operations: [UPDATE], resources: [pods, pods/status, pods/ephemeralcontainers]}
variables:
- {name: ownNames, expression: {{ list $pod.intercept.name $pod.gate.name $pod.agent.name | toJson | quote }}}
- {name: hasGate, expression: "oldObject.metadata.?annotations[?'epochgate.io/trust'].hasValue()"}
- name: metadataFaults
  expression: >-
    {{ toJson $rules.guardedAnnotations }}.filter(key,
    object.metadata.?annotations[?key] != oldObject.metadata.?annotations[?key]).map(key, 'the annotation ' + key)
    + {{ keys $pod.labels | sortAlpha | toJson }}.filter(key, variables.hasGate
    && object.metadata.?labels[?key] != oldObject.metadata.?labels[?key]).map(key, 'the label ' + key)
{{- /* No update adds, removes or moves a container. */}}
- {name: before, expression: "oldObject.spec.?initContainers.orValue([]) + oldObject.spec.containers"}
- {name: after, expression: "object.spec.?initContainers.orValue([]) + object.spec.containers"}
- name: imageFaults
  expression: >-
    variables.before.map(c, c.image) == variables.after.map(c, c.image) ? [] : variables.after.filter(now,
    variables.before.exists(old, old.name == now.name && old.image != now.image && (!variables.hasGate
    || now.name in variables.ownNames || [old, now].map(c, {{ include "epochgate.admission.hasMeshImage" . }}) == [true, false]))
    ).map(c, c.name)
- {name: earlierNames, expression: "oldObject.spec.?ephemeralContainers.orValue([]).map(c, c.name)"}
- name: others
  expression: object.spec.?ephemeralContainers.orValue([]).filter(c, !(c.name in variables.earlierNames))
- {name: meshNames, expression: "['']"}
- {name: meshInitNames, expression: "['']"}
- name: reservedUsers
  expression: "[{{ $pod.gate.securityContext.runAsUser }}, {{ values $pod.meshProxies | sortAlpha | join ", " }}]"
{{ include "epochgate.admission.containerVariables" . }}
- {name: userFaults, expression: variables.containerUserFaults}
- name: secretFaults
  expression: >-
    variables.others.filter(c, {{ include "epochgate.admission.readsSecret" . }}).map(c, 'the container ' + c.name)
- name: debugTargetFaults
  expression: variables.others.filter(c, c.?targetContainerName.orValue('') in variables.ownNames).map(c, c.name)
- name: debugContainerFaults
  expression: >-
    variables.others.filter(c, namespaceObject.metadata.?labels[?'epochgate.io/debug'].orValue('') != 'true')
    .map(c, c.name)
validations:
{{- include "epochgate.admission.validations" (dict "messages" (merge $rules.changes $rules.pods) "names" (list
  "metadata" "image" "privileged" "capability" "user" "volume" "secret" "debugTarget" "debugContainer")) }}
{{- end }}

{{- /* The API server copies the annotations and labels of a Binding to its pod. */}}
{{- define "epochgate.admission.scheduling" -}}
{{- $pod := include "epochgate.pod" . | fromYaml }}
{{- $rules := .Files.Get "files/admission.yaml" | fromYaml }}
matchConstraints:
  resourceRules:
    - {operations: [CREATE], resources: [bindings, pods/binding]}
variables:
- name: metadataFaults
  expression: >-
    {{ toJson $rules.guardedAnnotations }}.filter(key, object.metadata.?annotations[?key].hasValue())
    .map(key, 'the annotation ' + key)
    + {{ keys $pod.labels | sortAlpha | toJson }}.filter(key, object.metadata.?labels[?key].hasValue())
    .map(key, 'the label ' + key)
validations:
{{- include "epochgate.admission.validations" (dict "messages" $rules.changes "names" (list "metadata")) }}
{{- end }}

{{- define "epochgate.admission.portForward" -}}
matchConstraints:
  resourceRules:
    - {operations: [CONNECT], resources: [pods/portforward]}
validations:
- expression: namespaceObject.metadata.?labels[?'epochgate.io/debug'].orValue('') == 'true'
  message: {{ (.Files.Get "files/admission.yaml" | fromYaml).changes.portForward | quote }}
  reason: Forbidden
{{- end }}

{{- include "epochgate.admission.policy" (dict "root" . "name" "epochgate-changes" "spec" (include "epochgate.admission.changes" .)) }}
---
{{- include "epochgate.admission.policy" (dict "root" . "name" "epochgate-scheduling" "spec" (include "epochgate.admission.scheduling" .)) }}
---
{{- include "epochgate.admission.policy" (dict "root" . "name" "epochgate-port-forward" "spec" (include "epochgate.admission.portForward" .)) }}
