# For trivy config --ignorefile trivyignore.yaml cdk.out. It applies only to the servers' template of a ControlPlane with the ID Lictor.
misconfigurations:
  - id: AWS-0017
    paths: &servers ["**/*LictorServers*.nested.template.json"]
    statement: CloudWatch encrypts logs with its own keys.
  - {id: AWS-0035, paths: *servers, statement: "The volume is the task's own storage, not EFS."}
  - {id: AWS-0036, paths: *servers, statement: "The variables have the ARNs of secrets, but not their values."}
  - {id: AWS-0089, paths: *servers, statement: "Access logs need a second bucket. CloudTrail can log reads."}
  - {id: AWS-0098, paths: *servers, statement: "Secrets Manager encrypts it with its own key, and IAM limits who reads it."}
  - {id: AWS-0104, paths: *servers, statement: "AWS's APIs, identity providers and peers have no fixed addresses."}
  - {id: AWS-0124, paths: *servers, statement: "Adding a description to an inline rule can interrupt the traffic of an existing stack."}
