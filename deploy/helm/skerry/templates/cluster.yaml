{{- if .Values.operator.enabled }}
{{- $image := dict "image" (include "skerry.image" .) "imagePullPolicy" .Values.image.pullPolicy "imagePullSecrets" .Values.imagePullSecrets }}
apiVersion: skerry.io/v1alpha1
kind: SkerryCluster
metadata:
  name: skerry
  labels: {{- include "skerry.labels" . | nindent 4 }}
spec: {{- merge (deepCopy .Values.cluster) $image | toYaml | nindent 2 }}
{{- range $name, $spec := .Values.pools }}
---
apiVersion: skerry.io/v1alpha1
kind: SkerryPool
metadata:
  name: {{ quote $name }}
  labels: {{- include "skerry.labels" $ | nindent 4 }}
spec: {{- toYaml $spec | nindent 2 }}
{{- end }}
{{- end }}
