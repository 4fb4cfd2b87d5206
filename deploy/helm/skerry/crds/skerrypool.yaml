apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: skerrypools.skerry.io
spec:
  group: skerry.io
  scope: Cluster
  names: {kind: SkerryPool, plural: skerrypools, singular: skerrypool, categories: [skerry]}
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources: {status: {}}
    additionalPrinterColumns:
    - {name: Ready, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].status'}
    - {name: Redundancy, type: string, jsonPath: .status.redundancy}
    - {name: StorageClass, type: string, jsonPath: .status.storageClass}
    - {name: Stored, type: string, jsonPath: .status.stored}
    - {name: Free, type: string, jsonPath: .status.free}
    - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
    schema:
      openAPIV3Schema:
        description: A pool of the same name, and its StorageClass.
        type: object
        x-kubernetes-validations:
        - rule: self.metadata.name != 'default' || !has(self.spec.erasureCoding)
          message: the pool named default is always replicated
        properties:
          spec:
            type: object
            default: {}
            x-kubernetes-validations:
            - {rule: '!(has(self.replicas) && has(self.erasureCoding))', message: set either replicas or erasureCoding}
            properties:
              replicas: {type: integer, minimum: 1, maximum: 7}
              erasureCoding:
                description: Data and parity shards, such as 4+2. Changing it does not convert the pool.
                type: string
                pattern: '^[1-9][0-9]?\+[1-9]$'
              minSize:
                description: How many replicas or shards a write needs.
                type: integer
                minimum: 1
              failureDomain:
                description: host, osd, or how many leading parts of a node's location count, such as "1".
                type: string
                pattern: '^(host|osd|[1-9])$'
              perDomain:
                description: How many replicas or shards may share a failure domain, on different hosts.
                type: integer
                minimum: 1
              teams:
                description: In how many teams each disk is, such as "2"; or "auto" or "off". Changing it moves data.
                type: string
                pattern: '^(auto|off|[1-9][0-9]?)$'
              lead:
                description: Where the primaries should be. A node's name, a location, or tag:WORD; empty means anywhere.
                type: string
              deviceClass:
                description: Use only disks of this class, such as hdd, ssd or nvme.
                type: string
              quota:
                description: The most that the pool stores, such as 500Gi.
                type: string
                pattern: '^[1-9][0-9]{0,5}[MGT]i$'
              deletionPolicy:
                description: With Delete, deleting this resource deletes the pool once it is empty.
                type: string
                enum: [Retain, Delete]
                default: Retain
              storageClass:
                type: object
                default: {}
                properties:
                  enabled: {type: boolean, default: true}
                  name:
                    description: The default is skerry-POOL.
                    type: string
                  default:
                    description: Whether claims that name no class get this one.
                    type: boolean
                  reclaimPolicy: {type: string, enum: [Delete, Retain]}
                  volumeBindingMode: {type: string, enum: [Immediate, WaitForFirstConsumer]}
                  mountOptions: {type: array, items: {type: string}}
                  parameters:
                    description: Parameters of the CSI driver, other than the pool.
                    type: object
                    additionalProperties: {type: string}
          status:
            type: object
            properties:
              redundancy: {type: string}
              storageClass: {type: string}
              stored: {type: string}
              free: {type: string}
              observedGeneration: {type: integer}
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys: [type]
                items:
                  type: object
                  required: [type, status]
                  properties:
                    type: {type: string}
                    status: {type: string}
                    reason: {type: string}
                    message: {type: string}
                    observedGeneration: {type: integer}
                    lastTransitionTime: {type: string, format: date-time}
