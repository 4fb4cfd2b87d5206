{{- $labels := merge (deepCopy .Values.prometheus.labels) (include "skerry.labels" . | fromYaml) }}
{{- if .Values.prometheus.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: skerry
  namespace: {{ .Release.Namespace }}
  labels: {{ toJson $labels }}
spec: {{- .Files.Get "alerts.yml" | nindent 2 }}
{{- end }}
{{- if .Values.prometheus.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: skerry
  namespace: {{ .Release.Namespace }}
  labels: {{ toJson $labels }}
spec:
  jobLabel: app.kubernetes.io/name # the rules expect job="skerry"
  selector:
    matchLabels: {skerry.io/storage-pod: "true"}
  podMetricsEndpoints:
  - port: api
    scheme: https
    authorization:
      credentials: {name: skerry-metrics, key: token}
    tlsConfig:
      ca:
        secret: {name: skerry-metrics, key: ca.crt}
{{- end }}
