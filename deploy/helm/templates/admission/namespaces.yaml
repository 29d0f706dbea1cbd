{{- /*
Guards the labels and annotations by which a namespace switches the gate off or permits exceptions. Only
those may change them who could also remove these policies.
*/}}
{{- define "epochgate.admission.namespaces" -}}
{{- $rules := .Files.Get "files/admission.yaml" | fromYaml }}
matchConstraints:
  {{- /* This matches the old or the new namespace, so namespaces without the label are never affected. */}}
  objectSelector:
    matchExpressions: [{key: epochgate.io/gate, operator: Exists}]
  resourceRules:
    - {operations: [CREATE, UPDATE], resources: [namespaces, namespaces/status, namespaces/finalize]}
variables:
- name: wasGated
  expression: oldObject != null && oldObject.metadata.?labels[?'epochgate.io/gate'].orValue('') == 'required'
- name: newValues
  expression: >-
    [?object.metadata.?labels[?'epochgate.io/gate']].filter(value,
    oldObject == null || oldObject.metadata.?labels[?'epochgate.io/gate'] != optional.of(value))
- {name: valueFaults, expression: "variables.newValues.filter(value, value != 'required')"}
- name: systemFaults
  expression: >-
    [object.metadata.name].filter(name, size(variables.newValues) > 0
    && name in {{ list "kube-system" .Release.Namespace | toJson }})
- name: administratorFaults
  expression: >-
    !variables.wasGated ? [] : ['epochgate.io/gate', 'epochgate.io/mode', 'epochgate.io/debug'].filter(key,
    object.metadata.?labels[?key] != oldObject.metadata.?labels[?key]).map(key, 'the label ' + key)
    + ['pod-security.kubernetes.io/enforce'].filter(key,
    (object.metadata.?labels[?key].orValue('') in ['baseline', 'restricted'])
    != (oldObject.metadata.?labels[?key].orValue('') in ['baseline', 'restricted'])).map(key, 'the label ' + key)
    + ['epochgate.io/services', 'epochgate.io/allow-exclude-ports'].filter(key,
    object.metadata.?annotations[?key] != oldObject.metadata.?annotations[?key]).map(key, 'the annotation ' + key)
validations:
{{- include "epochgate.admission.validations" (dict "messages" $rules.namespaces "names" (list "value" "system")) }}
{{- $administrator := "authorizer.group('admissionregistration.k8s.io').resource('validatingadmissionpolicybindings').name('epochgate-pods').check('delete').allowed()" }}
{{- include "epochgate.admission.validations" (dict "messages" $rules.namespaces "names" (list "administrator") "unless" $administrator) }}
{{- end }}

{{- include "epochgate.admission.policy" (dict "root" . "name" "epochgate-namespaces" "everywhere" true "spec" (include "epochgate.admission.namespaces" .)) }}
