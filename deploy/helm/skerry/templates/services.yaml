{{- if .Values.operator.enabled }}
{{- range $name, $port := dict "api" 7480 "nfs" 2049 "s3" 9000 }}
---
apiVersion: v1
kind: Service
metadata:
  name: skerry-{{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "skerry.labels" $ | nindent 4 }}
  {{- if eq $name "nfs" }}
  annotations:
    helm.sh/resource-policy: keep # mounts hold on to its address, and resume after a reinstall
  {{- end }}
spec:
  selector: {skerry.io/storage-pod: "true"}
  ports: [{name: {{ $name }}, port: {{ $port }}, targetPort: {{ $name }}}]
{{- end }}
{{- end }}
