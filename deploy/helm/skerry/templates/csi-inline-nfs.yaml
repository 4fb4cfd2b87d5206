{{- /*
The kubelet mounts a pod's `nfs` volume as the worker, to which the worker's shared claims are exported.
Neither the server's name nor the path shows where that leads: any NFSv4 server can refer the kernel to Skerry.
So only servers that the administrator has listed are admitted.
*/}}
{{- $servers := .Values.csi.inlineNfsServers | default list }}
{{- if and .Values.csi.enabled (not (has "*" $servers)) (semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version) }}
{{- /* Otherwise a workload would fail only when its pod is next replaced. */}}
{{- if not (lookup "admissionregistration.k8s.io/v1" "ValidatingAdmissionPolicy" "" "skerry-inline-nfs") }}
{{- $unlisted := dict }}
{{- range $pod := (lookup "v1" "Pod" "" "").items }}
{{- range $pod.spec.volumes }}
{{- if and .nfs (not (has .nfs.server $servers)) (not (has $pod.status.phase (list "Succeeded" "Failed"))) }}
{{- $_ := set $unlisted .nfs.server (printf "%s (%s/%s)" .nfs.server $pod.metadata.namespace $pod.metadata.name) }}
{{- end }}
{{- end }}
{{- end }}
{{- if $unlisted }}
{{- fail (printf "pods have nfs volumes that would be refused from now on: %s. List those servers in csi.inlineNfsServers. If one is Skerry, give its pods a PersistentVolume instead" (values $unlisted | sortAlpha | join ", ")) }}
{{- end }}
{{- end }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: skerry-inline-nfs
  labels: {{- include "skerry.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules: # a pod's volumes cannot change later
      - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}
  validations:
    - expression: >-
        !has(object.spec.volumes) ||
        object.spec.volumes.all(v, !has(v.nfs) || v.nfs.server in {{ toJson $servers }})
      reason: Forbidden
      message: >-
        an nfs volume could reach other pods' Skerry claims. Use a PersistentVolumeClaim,
        or have its server listed in csi.inlineNfsServers of Skerry's chart
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: skerry-inline-nfs
  labels: {{- include "skerry.labels" . | nindent 4 }}
spec:
  policyName: skerry-inline-nfs
  validationActions: [Deny]
{{- end }}
