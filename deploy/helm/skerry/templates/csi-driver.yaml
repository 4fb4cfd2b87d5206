{{- if .Values.csi.enabled }}
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: {{ .Values.csi.driverName | quote }}
  labels: {{- include "skerry.labels" . | nindent 4 }}
spec:
  attachRequired: true
  fsGroupPolicy: File
  storageCapacity: {{ .Values.csi.storageCapacity }}
{{- range .Values.csi.storageClasses }}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ .name | quote }}
  labels: {{- include "skerry.labels" $ | nindent 4 }}
  annotations:
    storageclass.kubernetes.io/is-default-class: {{ .default | default false | quote }}
provisioner: {{ $.Values.csi.driverName | quote }}
allowVolumeExpansion: true
reclaimPolicy: {{ .reclaimPolicy | default "Delete" }}
mountOptions: {{ .mountOptions | default list | toJson }}
parameters: {{ .parameters | default dict | toJson }}
{{- end }}
{{- if and .Values.csi.snapshotClass (.Capabilities.APIVersions.Has "snapshot.storage.k8s.io/v1") }}
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: {{ .Values.csi.snapshotClass | quote }}
  labels: {{- include "skerry.labels" . | nindent 4 }}
driver: {{ .Values.csi.driverName | quote }}
deletionPolicy: Delete
{{- end }}
{{- end }}
