{{- if and .Values.csi.enabled (dig "generateKey" true .Values.csi) }}
{{- /* The driver prefers the user's skerry-csi-dhchap, which Helm must neither replace nor delete. */}}
{{- $old := lookup "v1" "Secret" .Release.Namespace "skerry-csi-generated-key" }}
apiVersion: v1
kind: Secret
metadata:
  name: skerry-csi-generated-key
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "skerry.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep # attachments depend on it, also after a rollback or a reinstall
# Without access to the cluster, each rendering has another key, which must not replace this one.
immutable: true
data:
  generated-key: {{ dig "data" "generated-key" (randBytes 32) $old | quote }}
{{- end }}
