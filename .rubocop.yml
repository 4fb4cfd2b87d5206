AllCops:
  TargetRubyVersion: 3.1
  NewCops: disable
  SuggestExtensions: false

# A function fits on a screen, as in the rest of the tree.
Metrics/MethodLength:
  Max: 30
Metrics/AbcSize:
  Max: 35
  Exclude: [tests/**/*]
Metrics/CyclomaticComplexity:
  Max: 10
Metrics/ClassLength:
  Max: 250
Metrics/ParameterLists:
  CountKeywordArgs: false

Naming/MethodParameterName:
  AllowedNames: [id, to, vm]
