apiVersion: v2
name: skerry
description: Distributed block, file and object storage, with its operator and CSI driver
type: application
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.29.0-0"
