{{- /*
A ValidatingAdmissionPolicy and its binding. Pass root, name, and spec as YAML; `everywhere` binds it to all
namespaces. `epochgate check` compares the checksum with the spec in the cluster, so the spec is written
with the defaults that the API server would add.
*/}}
{{- define "epochgate.admission.policy" -}}
{{- $spec := fromYaml .spec }}
{{- if $spec.Error }}{{ fail (printf "%s: %s" .name $spec.Error) }}{{ end }}
{{- $defaults := dict "matchPolicy" "Equivalent" "namespaceSelector" dict "objectSelector" dict }}
{{- $_ := set $spec "matchConstraints" (merge $spec.matchConstraints $defaults) }}
{{- $_ = set $spec "failurePolicy" "Fail" }}
{{- range $spec.matchConstraints.resourceRules }}
  {{- $_ := merge . (dict "apiGroups" (list "") "apiVersions" (list "v1") "scope" "*") }}
{{- end }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ .name }}
  labels: {{- include "epochgate.labels" "epochgate-admission" | nindent 4 }}
  annotations:
    epochgate.io/checksum: {{ toRawJson $spec | sha256sum | quote }}
    epochgate.io/namespace: {{ .root.Release.Namespace | quote }}
    epochgate.io/values: {{ toJson .root.Values.admission | quote }}
spec: {{- toYaml $spec | nindent 2 }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ .name }}
  labels: {{- include "epochgate.labels" "epochgate-admission" | nindent 4 }}
spec:
  policyName: {{ .name }}
  validationActions: [Deny]
  {{- if not .everywhere }}
  matchResources:
    namespaceSelector:
      matchLabels: {epochgate.io/gate: required}
  {{- end }}
{{- end }}

{{- /*
Entries of `validations`. Pass messages and names. For each name, the variable NAMEFaults lists what breaks
the rule. The expression `unless` lifts the rules.
*/}}
{{- define "epochgate.admission.validations" -}}
{{- range .names }}
{{- $parts := splitList "{}" (get $.messages .) }}
- expression: size(variables.{{ . }}Faults) == 0{{ with $.unless }} || {{ . }}{{ end }}
  messageExpression: {{ printf "%s + string(variables.%sFaults[0]) + %s" (toRawJson (first $parts)) . (toRawJson (last $parts)) | quote }}
  reason: Forbidden
{{- end }}
{{- end }}

{{- /* Whether the image of the container `c` is one of admission.meshImages, with any tag or digest. */}}
{{- define "epochgate.admission.hasMeshImage" -}}
{{ toJson .Values.admission.meshImages }}.exists(i, c.image == i || c.image.startsWith(i + '@') || c.image.startsWith(i + ':') && !c.image.substring(size(i)).contains('/'))
{{- end }}

{{- /*
The rules that new pods and ephemeral containers share. They need the variables `others` (the containers
that are not the gate's), `meshNames` and `meshInitNames`, which may have the users and the capabilities of a
mesh, and `reservedUsers`.
*/}}
{{- define "epochgate.admission.containerVariables" -}}
{{- $pod := include "epochgate.pod" . | fromYaml }}
{{- $rules := .Files.Get "files/admission.yaml" | fromYaml }}
{{- $volumes := list }}
{{- range $pod.volumes }}{{ $volumes = append $volumes .name }}{{ end }}
- {name: gateVolumes, expression: {{ toJson $volumes | quote }}}
- name: privilegedFaults
  expression: variables.others.filter(c, c.?securityContext.?privileged.orValue(false)).map(c, c.name)
- name: capabilityFaults
  expression: >-
    variables.others.map(c, c.?securityContext.?capabilities.?add.orValue([]).filter(a,
    !(a.upperAscii().replace('CAP_', '') in {{ toJson .Values.admission.capabilities }})
    && !(a in {{ toJson $rules.meshCapabilities }} && c.name in variables.meshInitNames)
    ).map(a, a + ' of the container ' + c.name)).filter(found, size(found) > 0).map(found, found[0])
- name: containerUserFaults
  expression: >-
    variables.others.filter(c, c.?securityContext.?runAsUser.orValue(0) in variables.reservedUsers
    && (c.securityContext.runAsUser == {{ $pod.gate.securityContext.runAsUser }} || !(c.name in variables.meshNames))
    ).map(c, string(c.securityContext.runAsUser) + ' of the container ' + c.name)
- name: volumeFaults
  expression: >-
    variables.others.filter(c, c.?volumeMounts.orValue([]).exists(m, m.name in variables.gateVolumes)).map(c, c.name)
{{- end }}

{{- /* Whether the variables of the container `c` read a Secret of the gate. */}}
{{- define "epochgate.admission.readsSecret" -}}
(c.?env.orValue([]).exists(e, has(e.valueFrom) && e.valueFrom.?secretKeyRef.?name.orValue('') in ['epochgate-credentials', 'epochgate-accounts']) || c.?envFrom.orValue([]).exists(e, e.?secretRef.?name.orValue('') in ['epochgate-credentials', 'epochgate-accounts']))
{{- end }}
