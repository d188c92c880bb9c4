# The resources of deploy/terraform/control-plane, whose comments explain them.
# Indented by one space: over 51,200 bytes need a bucket.
AWSTemplateFormatVersion: "2010-09-09"
Description: Lictor servers on Fargate

Parameters:
 Name:
  Description: Unique in the account. Never change it.
  Type: String
  Default: lictor
  AllowedPattern: '[a-z]([a-z0-9-]{0,22}[a-z0-9])?'
  ConstraintDescription: must be at most 24 lower-case letters, digits and hyphens, with a letter first and no hyphen last
 Cluster:
  Description: ARN of the ECS cluster of servers and tasks. Never change it.
  Type: String
  AllowedPattern: 'arn:[a-z-]+:ecs:[a-z0-9-]+:[0-9]{12}:cluster/[\w-]+'
  ConstraintDescription: must be the ARN of an ECS cluster, not its name
 Vpc:
  Description: It needs DNS support and DNS hostnames. Never change it.
  Type: AWS::EC2::VPC::Id
 Subnets:
  Description: In at least three availability zones.
  Type: List<AWS::EC2::Subnet::Id>
 ConsulImage:
  Description: From a Lictor release.
  Type: String
 ConsulEcsImage:
  Description: For the SSM parameter /lictor/NAME/consul-ecs-image.
  Type: String
 Admins:
  Description: ARNs that may do everything. For yourself, the Arn of aws sts get-caller-identity.
  Type: CommaDelimitedList
  AllowedPattern: '(?![^"]*/aws-reserved/sso(?![^"]*/AWSReservedSSO_))arn:aws[a-z-]*:(iam::[0-9]{12}:((role|user)/([!#-)+-Z^-~]+/)?[\w+=,.@-]{1,64}|role/([!#-)+-Z^-~]+/)?AWSReservedSSO_[\w+=,.@-]{1,32}_[*])|sts::[0-9]{12}:assumed-role/[\w+=,.@-]{1,64}/[\w+=,.@-]+)'
  ConstraintDescription: must be ARNs of IAM roles or users
 ConsulEcsEnvoyImage:
  Description: For the SSM parameter /lictor/NAME/consul-ecs-envoy-image.
  Type: String
  Default: ""
 Servers:
  Description: 0 stops them, to start over.
  Type: Number
  Default: 3
  AllowedValues: [0, 1, 3, 5]
 Roles:
  Description: 'Task roles that log in without tags, as JSON: {"ROLE-ARN": ["web", "api.shop"]}.'
  Type: String
  Default: "{}"
  AllowedPattern: '\s*\{(\s*"arn:aws[a-z-]*:iam::[0-9]{12}:role/([!#-)+-Z^-~]+/)?[\w+=,.@-]{1,64}"\s*:\s*\[(\s*"((api|mesh|ingress|terminating)-gateway:)?[a-z0-9]([a-z0-9_-]{0,254}[a-z0-9])?([.][a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?)?"\s*(,(?=\s*")|(?=\])))+\]\s*(,(?=\s*")|(?=\})))*\s*\}\s*'
  ConstraintDescription: must be a JSON object with a list of lower-case services for each ARN of a role
 TrustTags:
  Description: Whether roles of this account log in by their tags, at any path.
  Type: String
  Default: "true"
  AllowedValues: ["true", "false"]
 Operators:
  Description: ARNs that may change intentions, routes and names, and revoke.
  Type: CommaDelimitedList
  Default: ""
  AllowedPattern: '((?![^"]*/aws-reserved/sso(?![^"]*/AWSReservedSSO_))arn:aws[a-z-]*:(iam::[0-9]{12}:((role|user)/([!#-)+-Z^-~]+/)?[\w+=,.@-]{1,64}|role/([!#-)+-Z^-~]+/)?AWSReservedSSO_[\w+=,.@-]{1,32}_[*])|sts::[0-9]{12}:assumed-role/[\w+=,.@-]{1,64}/[\w+=,.@-]+))?'
  ConstraintDescription: must be ARNs of IAM roles or users
 NamespaceOperators:
  Description: 'Operators of some namespaces, as JSON: {"ROLE-ARN": ["shop", "PARTITION/billing"]}.'
  Type: String
  Default: "{}"
  AllowedPattern: '\s*\{(\s*"(?![^"]*/aws-reserved/sso(?![^"]*/AWSReservedSSO_))arn:aws[a-z-]*:(iam::[0-9]{12}:((role|user)/([!#-)+-Z^-~]+/)?[\w+=,.@-]{1,64}|role/([!#-)+-Z^-~]+/)?AWSReservedSSO_[\w+=,.@-]{1,32}_[*])|sts::[0-9]{12}:assumed-role/[\w+=,.@-]{1,64}/[\w+=,.@-]+)"\s*:\s*\[(\s*"([a-z]([a-z0-9-]{0,61}[a-z0-9])?/)?[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?"\s*(,(?=\s*")|(?=\])))+\]\s*(,(?=\s*")|(?=\})))*\s*\}\s*'
  ConstraintDescription: must be a JSON object with a list of lower-case namespaces for each ARN of a role or user
 Viewers:
  Description: ARNs that may see services, traffic and configuration.
  Type: CommaDelimitedList
  Default: ""
  AllowedPattern: '((?![^"]*/aws-reserved/sso(?![^"]*/AWSReservedSSO_))arn:aws[a-z-]*:(iam::[0-9]{12}:((role|user)/([!#-)+-Z^-~]+/)?[\w+=,.@-]{1,64}|role/([!#-)+-Z^-~]+/)?AWSReservedSSO_[\w+=,.@-]{1,32}_[*])|sts::[0-9]{12}:assumed-role/[\w+=,.@-]{1,64}/[\w+=,.@-]+))?'
  ConstraintDescription: must be ARNs of IAM roles or users
 Controllers:
  Description: 'Controllers in other accounts, as JSON: [{"role": "ARN", "cluster": "ARN", "partition": "optional"}].'
  Type: String
  Default: "[]"
  AllowedPattern: '\s*\[(\s*\{\s*"role"\s*:\s*"arn:aws[a-z-]*:iam::([0-9]{12}):role/([!#-)+-Z^-~]+/)?[\w+=,.@-]{1,64}"\s*,\s*"cluster"\s*:\s*"arn:aws[a-z-]*:ecs:[a-z0-9-]+:\2:cluster/[\w-]+"\s*(,\s*"partition"\s*:\s*"[a-z]([a-z0-9-]{0,61}[a-z0-9])?"\s*)?\}\s*(,(?=\s*\{)|(?=\])))*\s*\]\s*'
  ConstraintDescription: must be a JSON list of objects with role, cluster and optionally partition, in this order; both ARNs of one account
 Strict:
  Description: Whether logins of tasks are bound and work once, and their tokens expire. If empty, only a new cluster is strict.
  Type: String
  Default: ""
  AllowedValues: ["", "true", "false"]
 PublishedConsulEcs:
  Description: Task roles that get the weaker login for the published consul-ecs.
  Type: CommaDelimitedList
  Default: ""
  AllowedPattern: '(arn:aws[a-z-]*:iam::[0-9]{12}:role/([!#-)+-Z^-~]+/)?[\w+=,.@-]{1,64})?'
  ConstraintDescription: must be ARNs of IAM roles
 SecondCluster:
  Description: ARN of another ECS cluster in this account.
  Type: String
  Default: ""
  AllowedPattern: '(arn:[a-z-]+:ecs:[a-z0-9-]+:[0-9]{12}:cluster/[\w-]+)?'
  ConstraintDescription: must be the ARN of an ECS cluster, not its name
 ThirdCluster:
  Description: Like SecondCluster.
  Type: String
  Default: ""
  AllowedPattern: '(arn:[a-z-]+:ecs:[a-z0-9-]+:[0-9]{12}:cluster/[\w-]+)?'
  ConstraintDescription: must be the ARN of an ECS cluster, not its name
 AllowRollback:
  Description: Whether the servers may stop a bad deployment, so that ECS rolls it back.
  Type: String
  Default: "true"
  AllowedValues: ["true", "false"]
 Partition:
  Description: The tasks' admin partition, also needed for namespaces.
  Type: String
  Default: ""
  AllowedPattern: '([a-z]([a-z0-9-]{0,61}[a-z0-9])?)?'
  ConstraintDescription: must be at most 63 lower-case letters, digits and inner hyphens, with a letter first
 Datacenter:
  Description: Never change it.
  Type: String
  Default: dc1
  AllowedPattern: '[a-z0-9_-]+'
  ConstraintDescription: must be lower-case letters, digits, hyphens and underscores
 Domain:
  Description: Private DNS domain to create for server.DOMAIN, by default NAME.internal. Never change it.
  Type: String
  Default: ""
 AssignPublicIp:
  Description: Without it, the servers need a NAT gateway or VPC endpoints.
  Type: String
  Default: "false"
  AllowedValues: ["true", "false"]
 Clients:
  Description: CIDR block that may reach the API and gRPC, beside the tasks.
  Type: String
  Default: ""
  AllowedPattern: '([0-9.]+/[0-9]+)?'
  ConstraintDescription: must be one IPv4 CIDR block, such as 10.0.0.0/16
 LoadBalancerClients:
  Description: CIDR block that gets the API and web UI from an internal load balancer.
  Type: String
  Default: ""
  AllowedPattern: '([0-9.]+/[0-9]+)?'
  ConstraintDescription: must be one IPv4 CIDR block, such as 10.0.0.0/16
 LoadBalancerCertificate:
  Description: ARN in ACM. Without it, TLS ends at the servers. Adding or removing it changes the DNS name.
  Type: String
  Default: ""
 Cpu:
  Description: CPU units of each server.
  Type: Number
  Default: 512
 Memory:
  Description: MiB of each server.
  Type: Number
  Default: 1024
 MeshCaArns:
  Description: Further KMS keys and Private CAs to sign with.
  Type: String
  Default: ""
  AllowedPattern: '(arn:[a-z-]+:(kms:[a-z0-9-]+:[0-9]{12}:key|acm-pca:[a-z0-9-]+:[0-9]{12}:certificate-authority)/[a-z0-9-]+(,\b|$))*'
  ConstraintDescription: must be ARNs of KMS keys or Private CAs, separated by commas without spaces
 VaultAddress:
  Description: URL at which the servers log in with their role, for the CA provider vault.
  Type: String
  Default: ""
  AllowedPattern: '(https?://.+)?'
  ConstraintDescription: must be a URL, such as https://vault.example.com:8200
 ExtraConfig:
  Description: More agent configuration, as JSON, without secrets.
  Type: String
  Default: "{}"
  AllowedPattern: '\s*\{[\s\S]*\}\s*'
  ConstraintDescription: must be a JSON object
 SessionManager:
  Description: Whether lictor connect and ECS Exec can reach the servers.
  Type: String
  Default: "true"
  AllowedValues: ["true", "false"]
 LogDays:
  Description: Retention of server and task logs.
  Type: Number
  Default: 30
 AuditDays:
  Description: Retention of audit events.
  Type: Number
  Default: 365
 UniqueAuditLog:
  Description: Whether the audit log's name ends in the stack's ID. Set it for new stacks.
  Type: String
  Default: "false"
  AllowedValues: ["true", "false"]
 AuditReads:
  Description: Whether to audit GET requests too.
  Type: String
  Default: "false"
  AllowedValues: ["true", "false"]
 AuditReports:
  Description: Whether to audit accepted status reports.
  Type: String
  Default: "false"
  AllowedValues: ["true", "false"]
 AlarmActions:
  Description: ARNs that alarms notify, such as SNS topics.
  Type: CommaDelimitedList
  Default: ""
 BackupDays:
  Description: Days for which one snapshot a day is kept. The newest one never expires.
  Type: String
  Default: "30"
  AllowedPattern: '[1-9][0-9]*'
  ConstraintDescription: must be a whole number, at least 1
 SnapshotReaders:
  Description: ARNs of roles and users, with wildcards, that the bucket's policy does not deny. A snapshot has the management token.
  Type: CommaDelimitedList
  Default: ""
 RestoreFrom:
  Description: The snapshot to start from, until the bucket records a cluster.
  Type: String
  Default: ""
  AllowedPattern: '(s3://[^/"]+/[^"]+)?'
  ConstraintDescription: must be s3://BUCKET/KEY
 PermissionsBoundary:
  Description: ARN of an IAM policy, for the stack's roles.
  Type: String
  Default: ""
  AllowedPattern: '(arn:aws[a-z-]*:iam::([0-9]{12}|aws):policy/[!-~]+)?'
  ConstraintDescription: must be the ARN of an IAM policy, not its name

Rules:
 Certificate:
  RuleCondition: !Equals [!Ref LoadBalancerClients, ""]
  Assertions:
  - Assert: !Equals [!Ref LoadBalancerCertificate, ""]
    AssertDescription: LoadBalancerCertificate requires LoadBalancerClients.
 Size:
  Assertions:
  - Assert: !Or [!Not [!Equals [!Ref Memory, "1024"]], {"Fn::Contains": [["256", "512"], !Ref Cpu]}]
    AssertDescription: Cpu needs more Memory.
  - Assert: !Not [!And [!Equals [!Ref Cpu, "512"], {"Fn::Contains": [["5120", "6144", "7168", "8192"], !Ref Memory]}]]
    AssertDescription: Memory needs more Cpu.

Conditions:
 HasOneServer: !Equals [!Ref Servers, "1"]
 HasThreeServers: !Equals [!Ref Servers, "3"]
 AuditsReads: !Equals [!Ref AuditReads, "true"]
 AuditsReports: !Equals [!Ref AuditReports, "true"]
 HasUniqueAuditLog: !Equals [!Ref UniqueAuditLog, "true"]
 RollsBack: !Equals [!Ref AllowRollback, "true"]
 TrustsTags: !Equals [!Ref TrustTags, "true"]
 HasPublicIp: !Equals [!Ref AssignPublicIp, "true"]
 HasSessionManager: !Equals [!Ref SessionManager, "true"]
 HasDomain: !Not [!Equals [!Ref Domain, ""]]
 HasClients: !Not [!Equals [!Ref Clients, ""]]
 HasSecondCluster: !Not [!Equals [!Ref SecondCluster, ""]]
 HasThirdCluster: !Not [!Equals [!Ref ThirdCluster, ""]]
 HasRestoreFrom: !Not [!Equals [!Ref RestoreFrom, ""]]
 HasMeshCaArns: !Not [!Equals [!Ref MeshCaArns, ""]]
 HasVault: !Not [!Equals [!Ref VaultAddress, ""]]
 HasEnvoyImage: !Not [!Equals [!Ref ConsulEcsEnvoyImage, ""]]
 HasLoadBalancer: !Not [!Equals [!Ref LoadBalancerClients, ""]]
 HasCertificate: !Not [!Equals [!Ref LoadBalancerCertificate, ""]]
 HasStrict: !Not [!Equals [!Ref Strict, ""]]
 HasOperators: !Not [!Equals [!Join ["", !Ref Operators], ""]]
 HasViewers: !Not [!Equals [!Join ["", !Ref Viewers], ""]]
 HasPublishedConsulEcs: !Not [!Equals [!Join ["", !Ref PublishedConsulEcs], ""]]
 Notifies: !Not [!Equals [!Join ["", !Ref AlarmActions], ""]]
 HasBoundary: !Not [!Equals [!Ref PermissionsBoundary, ""]]
 HasSnapshotReaders: !Not [!Equals [!Join ["", !Ref SnapshotReaders], ""]]

Resources:
 Service:
  Type: AWS::ECS::Service
  DependsOn: [ServerPolicy, BucketPolicy, FromServers]
  Metadata: # DependsOn cannot name a resource that has a condition
   After: !If [HasLoadBalancer, [!Ref Listener, !Ref FromLoadBalancer], []]
  Properties:
   ServiceName: !Ref Name
   Cluster: !Ref Cluster
   TaskDefinition: !Ref TaskDefinition
   DesiredCount: !Ref Servers
   LaunchType: FARGATE
   AvailabilityZoneRebalancing: ENABLED
   EnableExecuteCommand: !If [HasSessionManager, true, false]
   PropagateTags: SERVICE
   HealthCheckGracePeriodSeconds: !If [HasLoadBalancer, 300, 0]
   DeploymentConfiguration:
    MinimumHealthyPercent: 100
    MaximumPercent: !If [HasOneServer, 200, !If [HasThreeServers, 134, 120]] # room for exactly one more task
    DeploymentCircuitBreaker: {Enable: true, Rollback: true}
   NetworkConfiguration:
    AwsvpcConfiguration: {Subnets: !Ref Subnets, SecurityGroups: [!Ref ServerGroup], AssignPublicIp: !If [HasPublicIp, ENABLED, DISABLED]}
   ServiceRegistries: [{RegistryArn: !GetAtt Registry.Arn}]
   LoadBalancers: !If [HasLoadBalancer, [{TargetGroupArn: !Ref TargetGroup, ContainerName: consul, ContainerPort: 8501}], []]
 # The volume is not EFS, and the variables have only the ARNs of secrets.
 #trivy:ignore:AWS-0035
 TaskDefinition:
  Type: AWS::ECS::TaskDefinition
  Properties:
   Family: !Ref Name
   ExecutionRoleArn: !GetAtt ExecutionRole.Arn
   TaskRoleArn: !GetAtt ServerRole.Arn
   NetworkMode: awsvpc
   RequiresCompatibilities: [FARGATE]
   Cpu: !Ref Cpu
   Memory: !Ref Memory
   Volumes: [{Name: data}]
   ContainerDefinitions:
   #trivy:ignore:AWS-0036
   - Name: consul
     Essential: true
     PortMappings: [{ContainerPort: 8501, HostPort: 8501, Protocol: tcp}]
     DependsOn: [{ContainerName: audit, Condition: START}]
     HealthCheck: {Command: [CMD, lictor, ecs-control-plane, -check], Interval: 10, Timeout: 5, Retries: 10, StartPeriod: 300}
     Ulimits: [{Name: nofile, SoftLimit: 1048576, HardLimit: 1048576}]
     StopTimeout: 120
     LogConfiguration:
      LogDriver: awslogs
      Options: {awslogs-group: !Ref ServerLogs, awslogs-region: !Ref "AWS::Region", awslogs-stream-prefix: !Ref Name, mode: non-blocking,
       max-buffer-size: 25m}
     Image: !Ref ConsulImage
     EntryPoint: [lictor, ecs-control-plane]
     LinuxParameters: {InitProcessEnabled: true}
     RestartPolicy: {Enabled: true, RestartAttemptPeriod: 60}
     MountPoints: [{SourceVolume: data, ContainerPath: /consul, ReadOnly: false}]
     Environment:
     - Name: LICTOR_CONTROL_PLANE
       Value: !Sub
       - >-
        {"Datacenter": "${Datacenter}", "DNSName": "server.${DomainName}",
        "DataDir": "/consul/data", "FilesDir": "/tmp/consul", "AuditDir": "/consul/audit", "CreateSecrets": true,
        "Secrets": {"CACert": "${CaCert}", "CAKey": "${CaKey}", "GossipKey": "${GossipKey}",
        "ManagementToken": "${ManagementToken}"},
        "Bucket": "${Bucket}", "BackupDays": ${BackupDays}, "RestoreFrom": "${RestoreFrom}", "Controller":
        [{"ARN": "${Cluster}", "Partition": "${Partition}", "RolePath": "/${Name}/",
        "ServerID": "${Name}.${AWS::Region}.${AWS::AccountId}.lictor"}${Second}${Third}],
        "Agent": {"server": true, "datacenter": "${Datacenter}", "client_addr": "0.0.0.0", "addresses": {"http": "127.0.0.1"},
        "ports": {"https": 8501, "grpc_tls": 8503}, "tls": {"defaults": {"ca_file": "/tmp/consul/ca.pem",
        "cert_file": "/tmp/consul/cert.pem", "key_file": "/tmp/consul/key.pem", "verify_outgoing": true},
        "internal_rpc": {"verify_incoming": true, "verify_server_hostname": true}}, "auto_encrypt": {"allow_tls": true},
        "acl": {"enabled": true, "default_policy": "deny"}, "ui_config": {"enabled": true},
        "audit": {"enabled": true, "sink": {"stdout": {"type": "file", "format": "json", "path": "/dev/stdout",
        "delivery_guarantee": "best-effort", "exclude": ${Unaudited}}}}},
        "Overlay": ${ExtraConfig}}
       - DomainName: !If [HasDomain, !Ref Domain, !Sub "${Name}.internal"]
         Unaudited: !If [AuditsReports, !If [AuditsReads, "[]", '["GET"]'],
          !If [AuditsReads, '["accepted-reports"]', '["GET", "accepted-reports"]']]
         Second: !If [HasSecondCluster, !Sub ', {"ARN": "${SecondCluster}", "Partition": "${Partition}", "RolePath": "/${Name}/",
          "ServerID": "${Name}.${AWS::Region}.${AWS::AccountId}.lictor"}', ""]
         Third: !If [HasThirdCluster, !Sub ', {"ARN": "${ThirdCluster}", "Partition": "${Partition}", "RolePath": "/${Name}/",
          "ServerID": "${Name}.${AWS::Region}.${AWS::AccountId}.lictor"}', ""]
     - Name: LICTOR_ACCESS
       Value: !Sub
       - >-
        {"Admins": ["${AdminsList}"], "Operators": [${OperatorsList}], "NamespaceOperators": ${NamespaceOperators},
        "Viewers": [${ViewersList}], "Controllers": ${Controllers}, "RolePath": "/${Name}/",
        "ServerID": "${Name}.${AWS::Region}.${AWS::AccountId}.lictor",
        "Strict": ${StrictValue}, "PublishedConsulECS": [${PublishedConsulEcsList}]}
       - AdminsList: !Join ['","', !Ref Admins]
         OperatorsList: !If [HasOperators, !Join ["", ['"', !Join ['","', !Ref Operators], '"']], ""]
         ViewersList: !If [HasViewers, !Join ["", ['"', !Join ['","', !Ref Viewers], '"']], ""]
         PublishedConsulEcsList: !If [HasPublishedConsulEcs, !Join ["", ['"', !Join ['","', !Ref PublishedConsulEcs], '"']], ""]
         StrictValue: !If [HasStrict, !Ref Strict, "null"]
     - !If [TrustsTags, {Name: LICTOR_CLUSTER, Value: !Ref Name}, !Ref "AWS::NoValue"]
     - {Name: LICTOR_MESH_CA_KEY, Value: !GetAtt MeshCaKey.Arn}
     - {Name: LICTOR_ROLES, Value: !Ref Roles}
     - !If [HasVault, {Name: VAULT_ADDR, Value: !Ref VaultAddress}, !Ref "AWS::NoValue"]
   #trivy:ignore:AWS-0036
   - Name: audit
     Essential: false
     Command: [-audit]
     LogConfiguration:
      LogDriver: awslogs
      Options: {awslogs-group: !Ref AuditLogs, awslogs-region: !Ref "AWS::Region", awslogs-stream-prefix: !Ref Name, mode: blocking}
     # The rest is as above: CloudFormation has no variables.
     Image: !Ref ConsulImage
     EntryPoint: [lictor, ecs-control-plane]
     LinuxParameters: {InitProcessEnabled: true}
     RestartPolicy: {Enabled: true, RestartAttemptPeriod: 60}
     MountPoints: [{SourceVolume: data, ContainerPath: /consul, ReadOnly: false}]
     Environment:
     - Name: LICTOR_CONTROL_PLANE
       Value: !Sub
       - >-
        {"Datacenter": "${Datacenter}", "DNSName": "server.${DomainName}",
        "DataDir": "/consul/data", "FilesDir": "/tmp/consul", "AuditDir": "/consul/audit", "CreateSecrets": true,
        "Secrets": {"CACert": "${CaCert}", "CAKey": "${CaKey}", "GossipKey": "${GossipKey}",
        "ManagementToken": "${ManagementToken}"},
        "Bucket": "${Bucket}", "BackupDays": ${BackupDays}, "RestoreFrom": "${RestoreFrom}", "Controller":
        [{"ARN": "${Cluster}", "Partition": "${Partition}", "RolePath": "/${Name}/",
        "ServerID": "${Name}.${AWS::Region}.${AWS::AccountId}.lictor"}${Second}${Third}],
        "Agent": {"server": true, "datacenter": "${Datacenter}", "client_addr": "0.0.0.0", "addresses": {"http": "127.0.0.1"},
        "ports": {"https": 8501, "grpc_tls": 8503}, "tls": {"defaults": {"ca_file": "/tmp/consul/ca.pem",
        "cert_file": "/tmp/consul/cert.pem", "key_file": "/tmp/consul/key.pem", "verify_outgoing": true},
        "internal_rpc": {"verify_incoming": true, "verify_server_hostname": true}}, "auto_encrypt": {"allow_tls": true},
        "acl": {"enabled": true, "default_policy": "deny"}, "ui_config": {"enabled": true},
        "audit": {"enabled": true, "sink": {"stdout": {"type": "file", "format": "json", "path": "/dev/stdout",
        "delivery_guarantee": "best-effort", "exclude": ${Unaudited}}}}},
        "Overlay": ${ExtraConfig}}
       - DomainName: !If [HasDomain, !Ref Domain, !Sub "${Name}.internal"]
         Unaudited: !If [AuditsReports, !If [AuditsReads, "[]", '["GET"]'],
          !If [AuditsReads, '["accepted-reports"]', '["GET", "accepted-reports"]']]
         Second: !If [HasSecondCluster, !Sub ', {"ARN": "${SecondCluster}", "Partition": "${Partition}", "RolePath": "/${Name}/",
          "ServerID": "${Name}.${AWS::Region}.${AWS::AccountId}.lictor"}', ""]
         Third: !If [HasThirdCluster, !Sub ', {"ARN": "${ThirdCluster}", "Partition": "${Partition}", "RolePath": "/${Name}/",
          "ServerID": "${Name}.${AWS::Region}.${AWS::AccountId}.lictor"}', ""]

 ExecutionRole:
  Type: AWS::IAM::Role
  Properties:
   PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref "AWS::NoValue"]
   AssumeRolePolicyDocument:
    Version: "2012-10-17"
    Statement: [{Effect: Allow, Principal: {Service: ecs-tasks.amazonaws.com}, Action: "sts:AssumeRole"}]
   ManagedPolicyArns: [!Sub "arn:${AWS::Partition}:iam::aws:policy/service-role/AmazonECSTaskExecutionRolePolicy"]
 ServerRole:
  Type: AWS::IAM::Role
  Properties:
   PermissionsBoundary: !If [HasBoundary, !Ref PermissionsBoundary, !Ref "AWS::NoValue"]
   # It matches NAME-server-*, so another cluster's SnapshotReaders can name it before it exists.
   RoleName: !Sub ${Name}-server-${AWS::Region}
   AssumeRolePolicyDocument:
    Version: "2012-10-17"
    Statement: [{Effect: Allow, Principal: {Service: ecs-tasks.amazonaws.com}, Action: "sts:AssumeRole"}]
 ServerPolicy:
  Type: AWS::IAM::Policy
  Properties:
   PolicyName: server
   Roles: [!Ref ServerRole]
   PolicyDocument:
    Version: "2012-10-17"
    Statement:
    - {Effect: Allow, Action: ["secretsmanager:GetSecretValue"], Resource: [!Ref CaCert, !Ref CaKey, !Ref GossipKey, !Ref ManagementToken]}
    - {Effect: Allow, Action: ["s3:ListBucket"], Resource: [!GetAtt Bucket.Arn]}
    - Effect: Allow
      Action: ["s3:GetObject", "s3:PutObject"]
      Resource: [!Sub "${Bucket.Arn}/cluster.json", !Sub "${Bucket.Arn}/snapshots/*"]
    - {Effect: Allow, Action: ["s3:DeleteObject"], Resource: [!Sub "${Bucket.Arn}/snapshots/*"]}
    - {Effect: Allow, Action: ["kms:GenerateDataKey", "kms:Decrypt"], Resource: [!GetAtt Key.Arn]}
    - {Effect: Allow, Action: ["kms:GetPublicKey", "kms:Sign"], Resource: [!GetAtt MeshCaKey.Arn]}
    - Effect: Allow
      Action: ["ecs:DescribeTasks"]
      Resource:
      - !Join [":task/", !Split [":cluster/", !Sub "${Cluster}/*"]]
      - !If [HasSecondCluster, !Join [":task/", !Split [":cluster/", !Sub "${SecondCluster}/*"]], !Ref "AWS::NoValue"]
      - !If [HasThirdCluster, !Join [":task/", !Split [":cluster/", !Sub "${ThirdCluster}/*"]], !Ref "AWS::NoValue"]
    - Effect: Allow
      Action: ["ecs:ListTasks"]
      Resource: ["*"]
      Condition:
       ArnEquals:
        ecs:cluster:
        - !Ref Cluster
        - !If [HasSecondCluster, !Ref SecondCluster, !Ref "AWS::NoValue"]
        - !If [HasThirdCluster, !Ref ThirdCluster, !Ref "AWS::NoValue"]
    - Effect: Allow
      Action:
      - ecs:DescribeServices
      - ecs:ListServiceDeployments
      - ecs:DescribeServiceDeployments
      - !If [RollsBack, "ecs:StopServiceDeployment", !Ref "AWS::NoValue"]
      Resource:
      - !Join [":service/", !Split [":cluster/", !Sub "${Cluster}/*"]]
      - !Join [":service-deployment/", !Split [":cluster/", !Sub "${Cluster}/*"]]
      - !If [HasSecondCluster, !Join [":service/", !Split [":cluster/", !Sub "${SecondCluster}/*"]], !Ref "AWS::NoValue"]
      - !If [HasSecondCluster, !Join [":service-deployment/", !Split [":cluster/", !Sub "${SecondCluster}/*"]], !Ref "AWS::NoValue"]
      - !If [HasThirdCluster, !Join [":service/", !Split [":cluster/", !Sub "${ThirdCluster}/*"]], !Ref "AWS::NoValue"]
      - !If [HasThirdCluster, !Join [":service-deployment/", !Split [":cluster/", !Sub "${ThirdCluster}/*"]], !Ref "AWS::NoValue"]
    - {Effect: Allow, Action: ["codedeploy:GetDeploymentTarget", "elasticloadbalancing:DescribeTargetHealth"], Resource: ["*"]}
    - {Effect: Allow, Action: ["secretsmanager:PutSecretValue"], Resource: [!Ref CaCert, !Ref CaKey, !Ref GossipKey, !Ref ManagementToken]}
    - !If
      - HasRestoreFrom
      - Effect: Allow
        Action: ["s3:GetObject"]
        Resource: [!Join ["", !Split ["s3://", !Sub "arn:${AWS::Partition}:s3:::${RestoreFrom}"]]]
      - !Ref AWS::NoValue
    - !If
      - HasRestoreFrom
      - Effect: Allow
        Action: ["kms:Decrypt"]
        Resource: ["*"]
        Condition:
         StringEquals:
          kms:EncryptionContext:aws:s3:arn:
          - !Join ["", !Split ["s3://", !Sub "arn:${AWS::Partition}:s3:::${RestoreFrom}"]]
          - !Sub ["arn:${AWS::Partition}:s3:::${Source}", {Source: !Select [2, !Split [/, !Sub "${RestoreFrom}//"]]}]
      - !Ref AWS::NoValue
    - !If
      - HasSessionManager
      - Effect: Allow
        Action: ["ssmmessages:CreateControlChannel", "ssmmessages:CreateDataChannel", "ssmmessages:OpenControlChannel",
         "ssmmessages:OpenDataChannel"]
        Resource: ["*"]
      - !Ref AWS::NoValue
    - !If
      - HasMeshCaArns
      - Effect: Allow
        Action: ["kms:GetPublicKey", "kms:Sign", "acm-pca:DescribeCertificateAuthority", "acm-pca:GetCertificateAuthorityCertificate",
         "acm-pca:IssueCertificate", "acm-pca:GetCertificate"]
        Resource: !Split [",", !Ref MeshCaArns]
      - !Ref AWS::NoValue

 # For the stacks of services. A role cannot name itself in its own properties, so this policy finds it by its tags.
 TaskPolicy:
  Type: AWS::IAM::ManagedPolicy
  Properties:
   PolicyDocument:
    Version: "2012-10-17"
    Statement:
    - Effect: Allow
      Action: iam:GetRole
      Resource: !Sub arn:${AWS::Partition}:iam::${AWS::AccountId}:role/*
      Condition:
       StringEquals:
        iam:ResourceTag/lictor.cluster: !Ref Name
        iam:ResourceTag/consul.hashicorp.com.service-name: ${aws:PrincipalTag/consul.hashicorp.com.service-name}
 ExecutionPolicy:
  Type: AWS::IAM::ManagedPolicy
  Properties:
   PolicyDocument:
    Version: "2012-10-17"
    Statement: [{Effect: Allow, Action: "secretsmanager:GetSecretValue", Resource: !Ref CaCert}]
 # Images are not exports, which cannot change while a stack imports them. They change after the servers are upgraded.
 SidecarImage:
  Type: AWS::SSM::Parameter
  DependsOn: Service
  Properties: {Name: !Sub "/lictor/${Name}/consul-ecs-image", Type: String, Value: !Ref ConsulEcsImage}
 EnvoySidecarImage:
  Type: AWS::SSM::Parameter
  Condition: HasEnvoyImage
  DependsOn: Service
  Properties: {Name: !Sub "/lictor/${Name}/consul-ecs-envoy-image", Type: String, Value: !Ref ConsulEcsEnvoyImage}

 # The cluster's data outlives the stack, also in a rollback. The first server writes the secrets' values.
 #trivy:ignore:AWS-0098
 CaCert:
  Type: AWS::SecretsManager::Secret
  #checkov:skip=CKV_AWS_149:The certificate is public.
  DeletionPolicy: Retain
  UpdateReplacePolicy: Retain
 #trivy:ignore:AWS-0098
 CaKey:
  Type: AWS::SecretsManager::Secret
  #checkov:skip=CKV_AWS_149:IAM limits who reads it.
  DeletionPolicy: Retain
  UpdateReplacePolicy: Retain
 #trivy:ignore:AWS-0098
 GossipKey:
  Type: AWS::SecretsManager::Secret
  #checkov:skip=CKV_AWS_149:IAM limits who reads it.
  DeletionPolicy: Retain
  UpdateReplacePolicy: Retain
 #trivy:ignore:AWS-0098
 ManagementToken:
  Type: AWS::SecretsManager::Secret
  #checkov:skip=CKV_AWS_149:IAM limits who reads it.
  DeletionPolicy: Retain
  UpdateReplacePolicy: Retain
 Key:
  Type: AWS::KMS::Key
  DeletionPolicy: Retain
  UpdateReplacePolicy: Retain
  Properties:
   Description: !Sub Snapshots of the Lictor cluster ${Name}
   EnableKeyRotation: true
   KeyPolicy:
    Version: "2012-10-17"
    Statement:
    - {Sid: IAMPolicies, Effect: Allow, Principal: {AWS: !Sub "arn:${AWS::Partition}:iam::${AWS::AccountId}:root"},
     Action: "kms:*", Resource: "*"}
 MeshCaKey:
  Type: AWS::KMS::Key
  DeletionPolicy: Retain
  UpdateReplacePolicy: Retain
  Properties:
   Description: !Sub Mesh CA of the Lictor cluster ${Name}
   KeyUsage: SIGN_VERIFY
   KeySpec: ECC_NIST_P256
   KeyPolicy:
    Version: "2012-10-17"
    Statement:
    - {Sid: IAMPolicies, Effect: Allow, Principal: {AWS: !Sub "arn:${AWS::Partition}:iam::${AWS::AccountId}:root"},
     Action: "kms:*", Resource: "*"}
    - {Sid: DenyOtherSigners, Effect: Deny, Principal: "*", Action: "kms:Sign", Resource: "*",
     Condition: {ArnNotLike: {"aws:PrincipalArn": !Sub "arn:${AWS::Partition}:iam::${AWS::AccountId}:role/${Name}-server-*"}}}
 #trivy:ignore:AWS-0089
 Bucket:
  Type: AWS::S3::Bucket
  #checkov:skip=CKV_AWS_18:It needs a second bucket. CloudTrail can log reads.
  DeletionPolicy: Retain
  UpdateReplacePolicy: Retain
  Properties:
   PublicAccessBlockConfiguration: {BlockPublicAcls: true, BlockPublicPolicy: true, IgnorePublicAcls: true, RestrictPublicBuckets: true}
   BucketEncryption:
    ServerSideEncryptionConfiguration:
    - {BucketKeyEnabled: true, ServerSideEncryptionByDefault: {SSEAlgorithm: "aws:kms", KMSMasterKeyID: !GetAtt Key.Arn}}
   VersioningConfiguration: {Status: Enabled}
   LifecycleConfiguration:
    Rules:
    - Id: earlier-versions
      Status: Enabled
      NoncurrentVersionExpiration: {NoncurrentDays: 3}
      ExpiredObjectDeleteMarker: true
      AbortIncompleteMultipartUpload: {DaysAfterInitiation: 1}
 BucketPolicy:
  Type: AWS::S3::BucketPolicy
  DeletionPolicy: Retain
  UpdateReplacePolicy: Retain
  Properties:
   Bucket: !Ref Bucket
   PolicyDocument:
    Version: "2012-10-17"
    Statement:
    - Sid: DenyOtherEncryption
      Effect: Deny
      Principal: "*"
      Action: ["s3:PutObject"]
      Resource: [!Sub "${Bucket.Arn}/*"]
      Condition:
       "Null": {"s3:x-amz-server-side-encryption": "false"}
       StringNotEquals: {"s3:x-amz-server-side-encryption-aws-kms-key-id": !GetAtt Key.Arn}
    - Sid: DenyOtherPrincipals
      Effect: Deny
      Principal: "*"
      Action: ["s3:GetObject", "s3:GetObjectVersion", "s3:PutObject"]
      Resource: [!Sub "${Bucket.Arn}/*"]
      Condition:
       ArnNotLike:
        aws:PrincipalArn: !Split
        - ","
        - !Sub
          - ${ServerRole.Arn},arn:${AWS::Partition}:iam::${AWS::AccountId}:root${Comma}${Readers}
          - {Comma: !If [HasSnapshotReaders, ",", ""], Readers: !Join [",", !Ref SnapshotReaders]}
    - {Sid: DenyPlainHTTP, Effect: Deny, Principal: "*", Action: ["s3:*"], Resource: [!GetAtt Bucket.Arn, !Sub "${Bucket.Arn}/*"],
     Condition: {Bool: {"aws:SecureTransport": "false"}}}

 Namespace:
  Type: AWS::ServiceDiscovery::PrivateDnsNamespace
  DependsOn: [ExecutionRole, ServerPolicy] # creating the zone outlasts IAM's eventual consistency
  Properties:
   Name: !If [HasDomain, !Ref Domain, !Sub "${Name}.internal"]
   Vpc: !Ref Vpc
 Registry:
  Type: AWS::ServiceDiscovery::Service
  Properties:
   Name: server
   NamespaceId: !Ref Namespace
   DnsConfig: {RoutingPolicy: MULTIVALUE, DnsRecords: [{TTL: 10, Type: A}]}
   HealthCheckCustomConfig: {FailureThreshold: 1}
 ServerGroup:
  Type: AWS::EC2::SecurityGroup
  #checkov:skip=CKV_AWS_23:Editing inline rules can drop traffic.
  Properties:
   GroupDescription: Lictor servers
   VpcId: !Ref Vpc
   # AWS's APIs and peers have no fixed addresses.
   #trivy:ignore:AWS-0104 trivy:ignore:AWS-0124
   SecurityGroupEgress: [{CidrIp: 0.0.0.0/0, IpProtocol: "-1"}]
 TaskGroup:
  Type: AWS::EC2::SecurityGroup
  #checkov:skip=CKV_AWS_23:Editing inline rules can drop traffic.
  Properties:
   GroupDescription: Tasks in the Lictor mesh
   VpcId: !Ref Vpc
   SecurityGroupEgress: # these replace the default rule, which allows all
   #trivy:ignore:AWS-0124
   - {DestinationSecurityGroupId: !Ref ServerGroup, IpProtocol: tcp, FromPort: 8501, ToPort: 8501}
   #trivy:ignore:AWS-0124
   - {DestinationSecurityGroupId: !Ref ServerGroup, IpProtocol: tcp, FromPort: 8503, ToPort: 8503}
 FromServers:
  Type: AWS::EC2::SecurityGroupIngress
  Properties: {GroupId: !Ref ServerGroup, SourceSecurityGroupId: !Ref ServerGroup, IpProtocol: "-1", Description: Servers}
 HttpsFromTasks:
  Type: AWS::EC2::SecurityGroupIngress
  Properties: {GroupId: !Ref ServerGroup, SourceSecurityGroupId: !Ref TaskGroup, IpProtocol: tcp, FromPort: 8501, ToPort: 8501,
   Description: API}
 GrpcFromTasks:
  Type: AWS::EC2::SecurityGroupIngress
  Properties: {GroupId: !Ref ServerGroup, SourceSecurityGroupId: !Ref TaskGroup, IpProtocol: tcp, FromPort: 8503, ToPort: 8503,
   Description: gRPC}
 HttpsFromClients:
  Type: AWS::EC2::SecurityGroupIngress
  Condition: HasClients
  Properties: {GroupId: !Ref ServerGroup, CidrIp: !Ref Clients, IpProtocol: tcp, FromPort: 8501, ToPort: 8501, Description: API}
 GrpcFromClients:
  Type: AWS::EC2::SecurityGroupIngress
  Condition: HasClients
  Properties: {GroupId: !Ref ServerGroup, CidrIp: !Ref Clients, IpProtocol: tcp, FromPort: 8503, ToPort: 8503, Description: gRPC}
 MeshFromTasks:
  Type: AWS::EC2::SecurityGroupIngress
  Properties: {GroupId: !Ref TaskGroup, SourceSecurityGroupId: !Ref TaskGroup, IpProtocol: tcp, FromPort: 20000, ToPort: 20000,
   Description: Proxies}
 MeshFromServers:
  Type: AWS::EC2::SecurityGroupIngress
  Properties: {GroupId: !Ref TaskGroup, SourceSecurityGroupId: !Ref ServerGroup, IpProtocol: tcp, FromPort: 20000, ToPort: 20000,
   Description: Relay}
 MeshToTasks:
  Type: AWS::EC2::SecurityGroupEgress
  Properties: {GroupId: !Ref TaskGroup, DestinationSecurityGroupId: !Ref TaskGroup, IpProtocol: tcp, FromPort: 20000, ToPort: 20000,
   Description: Proxies}

 LoadBalancer:
  Type: AWS::ElasticLoadBalancingV2::LoadBalancer
  #checkov:skip=CKV_AWS_91:The servers have an audit log.
  Condition: HasLoadBalancer
  Properties:
   Name: !If [HasCertificate, !Sub "${Name}-api-tls", !Sub "${Name}-api"]
   Type: network
   Scheme: internal
   Subnets: !Ref Subnets
   SecurityGroups: [!Ref LoadBalancerGroup]
   LoadBalancerAttributes: [{Key: load_balancing.cross_zone.enabled, Value: "true"}]
 TargetGroup:
  Type: AWS::ElasticLoadBalancingV2::TargetGroup
  Condition: HasLoadBalancer
  Properties:
   Name: !If [HasCertificate, !Sub "${Name}-tls", !Sub "${Name}-tcp"]
   Port: 8501
   Protocol: !If [HasCertificate, TLS, TCP]
   TargetType: ip
   VpcId: !Ref Vpc
   TargetGroupAttributes: [{Key: preserve_client_ip.enabled, Value: "true"}, {Key: deregistration_delay.timeout_seconds, Value: "10"}]
   HealthCheckProtocol: TCP
   HealthCheckIntervalSeconds: 30
   HealthyThresholdCount: 2
   UnhealthyThresholdCount: 10
 Listener:
  Type: AWS::ElasticLoadBalancingV2::Listener
  #checkov:skip=CKV_AWS_2:TLS 1.2+ ends here or at the servers.
  #checkov:skip=CKV_AWS_103:TLS 1.2+ ends here or at the servers.
  Condition: HasLoadBalancer
  Properties:
   LoadBalancerArn: !Ref LoadBalancer
   Port: 443
   Protocol: !If [HasCertificate, TLS, TCP]
   Certificates: !If [HasCertificate, [{CertificateArn: !Ref LoadBalancerCertificate}], !Ref "AWS::NoValue"]
   SslPolicy: !If [HasCertificate, ELBSecurityPolicy-TLS13-1-2-2021-06, !Ref "AWS::NoValue"]
   DefaultActions: [{Type: forward, TargetGroupArn: !Ref TargetGroup}]
 LoadBalancerGroup:
  Type: AWS::EC2::SecurityGroup
  #checkov:skip=CKV_AWS_23:Editing inline rules can drop traffic.
  Condition: HasLoadBalancer
  Properties:
   GroupDescription: Load balancer of the Lictor servers
   VpcId: !Ref Vpc
   #trivy:ignore:AWS-0124
   SecurityGroupIngress: [{CidrIp: !Ref LoadBalancerClients, IpProtocol: tcp, FromPort: 443, ToPort: 443}]
   #trivy:ignore:AWS-0124
   SecurityGroupEgress: [{DestinationSecurityGroupId: !Ref ServerGroup, IpProtocol: tcp, FromPort: 8501, ToPort: 8501}]
 FromLoadBalancer:
  Type: AWS::EC2::SecurityGroupIngress
  Condition: HasLoadBalancer
  Properties: {GroupId: !Ref ServerGroup, SourceSecurityGroupId: !Ref LoadBalancerGroup, IpProtocol: tcp, FromPort: 8501, ToPort: 8501,
   Description: API}

 #trivy:ignore:AWS-0017
 ServerLogs:
  Type: AWS::Logs::LogGroup
  #checkov:skip=CKV_AWS_158:CloudWatch encrypts it.
  Properties: {LogGroupName: !Sub "/ecs/${Name}", RetentionInDays: !Ref LogDays}
 #trivy:ignore:AWS-0017
 TaskLogs:
  Type: AWS::Logs::LogGroup
  #checkov:skip=CKV_AWS_158:CloudWatch encrypts it.
  Properties: {LogGroupName: !Sub "/ecs/${Name}/tasks", RetentionInDays: !Ref LogDays}
 #trivy:ignore:AWS-0017
 AuditLogs:
  Type: AWS::Logs::LogGroup
  #checkov:skip=CKV_AWS_158:CloudWatch encrypts it.
  DeletionPolicy: Retain
  UpdateReplacePolicy: Retain
  Properties:
   RetentionInDays: !Ref AuditDays
   LogGroupName: !If
   - HasUniqueAuditLog
   - !Sub ["/ecs/${Name}/audit-${Id}", {Id: !Select [2, !Split [/, !Ref "AWS::StackId"]]}]
   - !Sub /ecs/${Name}/audit
 NoLeaderFilter:
  Type: AWS::Logs::MetricFilter
  Properties: {FilterName: HasLeader, LogGroupName: !Ref ServerLogs, FilterPattern: "{ $.lictor.HasLeader > -1000000 }",
   MetricTransformations: [{MetricNamespace: !Sub "Lictor/${Name}", MetricName: HasLeader, MetricValue: $.lictor.HasLeader}]}
 NoLeaderAlarm:
  Type: AWS::CloudWatch::Alarm
  DependsOn: [Service, NoLeaderFilter]
  Properties: {
   AlarmName: !Sub "${Name}-no-leader", Namespace: !Sub "Lictor/${Name}", MetricName: HasLeader, Statistic: Maximum,
   AlarmDescription: "The servers have no leader, or all are down: writes fail, and no task can start.",
   ComparisonOperator: LessThanThreshold, Threshold: 1, Period: 60, EvaluationPeriods: 3, TreatMissingData: breaching,
   AlarmActions: !If [Notifies, !Ref AlarmActions, []], OKActions: !If [Notifies, !Ref AlarmActions, []]}
 WritesFailFilter:
  Type: AWS::Logs::MetricFilter
  Properties: {FilterName: WriteFailed, LogGroupName: !Ref ServerLogs, FilterPattern: "{ $.lictor.WriteFailed > -1000000 }",
   MetricTransformations: [{MetricNamespace: !Sub "Lictor/${Name}", MetricName: WriteFailed, MetricValue: $.lictor.WriteFailed}]}
 WritesFailAlarm:
  Type: AWS::CloudWatch::Alarm
  DependsOn: [Service, WritesFailFilter]
  Properties: {
   AlarmName: !Sub "${Name}-writes-fail", Namespace: !Sub "Lictor/${Name}", MetricName: WriteFailed, Statistic: Maximum,
   AlarmDescription: "A test write fails, or uploads to the bucket do: then writes are in force but not safe. See the servers' log.",
   ComparisonOperator: GreaterThanThreshold, Threshold: 0, Period: 60, EvaluationPeriods: 2, TreatMissingData: notBreaching,
   AlarmActions: !If [Notifies, !Ref AlarmActions, []], OKActions: !If [Notifies, !Ref AlarmActions, []]}
 RecoveredFilter:
  Type: AWS::Logs::MetricFilter
  Properties: {FilterName: Recovered, LogGroupName: !Ref ServerLogs, FilterPattern: "{ $.lictor.Recovered > -1000000 }",
   MetricTransformations: [{MetricNamespace: !Sub "Lictor/${Name}", MetricName: Recovered, MetricValue: $.lictor.Recovered}]}
 RecoveredAlarm:
  Type: AWS::CloudWatch::Alarm
  DependsOn: [Service, RecoveredFilter]
  Properties: {
   AlarmName: !Sub "${Name}-recovered", Namespace: !Sub "Lictor/${Name}", MetricName: Recovered, Statistic: Maximum,
   AlarmDescription: "The cluster recovered from the loss of a majority. lictor doctor reports whether any write is missing.",
   ComparisonOperator: GreaterThanThreshold, Threshold: 0, Period: 60, EvaluationPeriods: 1, TreatMissingData: notBreaching,
   AlarmActions: !If [Notifies, !Ref AlarmActions, []], OKActions: !If [Notifies, !Ref AlarmActions, []]}
 ServerMissingFilter:
  Type: AWS::Logs::MetricFilter
  Properties: {FilterName: HealthyServers, LogGroupName: !Ref ServerLogs, FilterPattern: "{ $.lictor.HealthyServers > -1000000 }",
   MetricTransformations: [{MetricNamespace: !Sub "Lictor/${Name}", MetricName: HealthyServers, MetricValue: $.lictor.HealthyServers}]}
 ServerMissingAlarm:
  Type: AWS::CloudWatch::Alarm
  DependsOn: [Service, ServerMissingFilter]
  Properties: {
   AlarmName: !Sub "${Name}-server-missing", Namespace: !Sub "Lictor/${Name}", MetricName: HealthyServers, Statistic: Maximum,
   AlarmDescription: "A server is down or lagging behind the leader. consul operator autopilot state shows which one.",
   ComparisonOperator: LessThanThreshold, Threshold: !Ref Servers, Period: 60, EvaluationPeriods: 10, TreatMissingData: notBreaching,
   AlarmActions: !If [Notifies, !Ref AlarmActions, []], OKActions: !If [Notifies, !Ref AlarmActions, []]}
 NoRecentBackupFilter:
  Type: AWS::Logs::MetricFilter
  Properties: {FilterName: BackupAgeMinutes, LogGroupName: !Ref ServerLogs, FilterPattern: "{ $.lictor.BackupAgeMinutes > -1000000 }",
   MetricTransformations: [{MetricNamespace: !Sub "Lictor/${Name}", MetricName: BackupAgeMinutes, MetricValue: $.lictor.BackupAgeMinutes}]}
 NoRecentBackupAlarm:
  Type: AWS::CloudWatch::Alarm
  DependsOn: [Service, NoRecentBackupFilter]
  Properties: {
   AlarmName: !Sub "${Name}-no-recent-backup", Namespace: !Sub "Lictor/${Name}", MetricName: BackupAgeMinutes, Statistic: Minimum,
   AlarmDescription: "Changes have not reached the bucket for 20 minutes. See the servers' log for the reason.",
   ComparisonOperator: GreaterThanThreshold, Threshold: 20, Period: 60, EvaluationPeriods: 5, TreatMissingData: breaching,
   AlarmActions: !If [Notifies, !Ref AlarmActions, []], OKActions: !If [Notifies, !Ref AlarmActions, []]}
 CertificateExpiresFilter:
  Type: AWS::Logs::MetricFilter
  Properties: {FilterName: CertificateDays, LogGroupName: !Ref ServerLogs, FilterPattern: "{ $.lictor.CertificateDays > -1000000 }",
   MetricTransformations: [{MetricNamespace: !Sub "Lictor/${Name}", MetricName: CertificateDays, MetricValue: $.lictor.CertificateDays}]}
 CertificateExpiresAlarm:
  Type: AWS::CloudWatch::Alarm
  DependsOn: [Service, CertificateExpiresFilter]
  Properties: {
   AlarmName: !Sub "${Name}-certificate-expires", Namespace: !Sub "Lictor/${Name}", MetricName: CertificateDays, Statistic: Minimum,
   AlarmDescription: "The certificate of a server or of its CA expires within 30 days.",
   ComparisonOperator: LessThanThreshold, Threshold: 30, Period: 60, EvaluationPeriods: 5, TreatMissingData: notBreaching,
   AlarmActions: !If [Notifies, !Ref AlarmActions, []], OKActions: !If [Notifies, !Ref AlarmActions, []]}
 CaProviderFailsFilter:
  Type: AWS::Logs::MetricFilter
  Properties: {FilterName: CAProviderFailed, LogGroupName: !Ref ServerLogs, FilterPattern: "{ $.lictor.CAProviderFailed > -1000000 }",
   MetricTransformations: [{MetricNamespace: !Sub "Lictor/${Name}", MetricName: CAProviderFailed, MetricValue: $.lictor.CAProviderFailed}]}
 CaProviderFailsAlarm:
  Type: AWS::CloudWatch::Alarm
  DependsOn: [Service, CaProviderFailsFilter]
  Properties: {
   AlarmName: !Sub "${Name}-ca-provider-fails", Namespace: !Sub "Lictor/${Name}", MetricName: CAProviderFailed, Statistic: Maximum,
   AlarmDescription: "A server cannot use the mesh CA's key or provider. Keep the servers running. consul connect ca rotation shows the error and the time left.",
   ComparisonOperator: GreaterThanThreshold, Threshold: 0, Period: 60, EvaluationPeriods: 5, TreatMissingData: notBreaching,
   AlarmActions: !If [Notifies, !Ref AlarmActions, []], OKActions: !If [Notifies, !Ref AlarmActions, []]}
 SettingsFailFilter:
  Type: AWS::Logs::MetricFilter
  Properties: {FilterName: SettingsFailed, LogGroupName: !Ref ServerLogs, FilterPattern: "{ $.lictor.SettingsFailed > -1000000 }",
   MetricTransformations: [{MetricNamespace: !Sub "Lictor/${Name}", MetricName: SettingsFailed, MetricValue: $.lictor.SettingsFailed}]}
 SettingsFailAlarm:
  Type: AWS::CloudWatch::Alarm
  DependsOn: [Service, SettingsFailFilter]
  Properties: {
   AlarmName: !Sub "${Name}-settings-fail", Namespace: !Sub "Lictor/${Name}", MetricName: SettingsFailed, Statistic: Maximum,
   AlarmDescription: "The leader cannot apply who may log in, so a removed role may still do so. See the servers' log for the reason.",
   ComparisonOperator: GreaterThanThreshold, Threshold: 0, Period: 60, EvaluationPeriods: 5, TreatMissingData: notBreaching,
   AlarmActions: !If [Notifies, !Ref AlarmActions, []], OKActions: !If [Notifies, !Ref AlarmActions, []]}
 LoginsRefusedFilter:
  Type: AWS::Logs::MetricFilter
  Properties: {FilterName: RefusedLogins, LogGroupName: !Ref ServerLogs, FilterPattern: "{ $.lictor.RefusedLogins > -1000000 }",
   MetricTransformations: [{MetricNamespace: !Sub "Lictor/${Name}", MetricName: RefusedLogins, MetricValue: $.lictor.RefusedLogins}]}
 LoginsRefusedAlarm:
  Type: AWS::CloudWatch::Alarm
  DependsOn: [Service, LoginsRefusedFilter]
  Properties: {
   AlarmName: !Sub "${Name}-logins-refused", Namespace: !Sub "Lictor/${Name}", MetricName: RefusedLogins, Statistic: Sum,
   AlarmDescription: "Logins keep failing, so tasks do not start. lictor doctor finds the cause.",
   ComparisonOperator: GreaterThanThreshold, Threshold: 0, Period: 60, EvaluationPeriods: 5, TreatMissingData: notBreaching,
   AlarmActions: !If [Notifies, !Ref AlarmActions, []], OKActions: !If [Notifies, !Ref AlarmActions, []]}
 ManagementTokenUsedFilter:
  Type: AWS::Logs::MetricFilter
  Properties: {FilterName: ManagementTokenUsed, LogGroupName: !Ref ServerLogs, FilterPattern: "{ $.lictor.ManagementTokenUsed > -1000000 }",
   MetricTransformations: [{MetricNamespace: !Sub "Lictor/${Name}", MetricName: ManagementTokenUsed, MetricValue: $.lictor.ManagementTokenUsed}]}
 ManagementTokenUsedAlarm:
  Type: AWS::CloudWatch::Alarm
  DependsOn: [Service, ManagementTokenUsedFilter]
  Properties: {
   AlarmName: !Sub "${Name}-management-token-used", Namespace: !Sub "Lictor/${Name}", MetricName: ManagementTokenUsed, Statistic: Sum,
   AlarmDescription: "The management token, which is for emergencies, was used. Search the servers' log for ManagementTokenUsed to see from where.",
   ComparisonOperator: GreaterThanThreshold, Threshold: 0, Period: 60, EvaluationPeriods: 1, TreatMissingData: notBreaching,
   AlarmActions: !If [Notifies, !Ref AlarmActions, []], OKActions: !If [Notifies, !Ref AlarmActions, []]}
 CallsFailFilter:
  Type: AWS::Logs::MetricFilter
  Properties: {FilterName: FailedCallsPercent, LogGroupName: !Ref ServerLogs, FilterPattern: "{ $.lictor.FailedCallsPercent > -1000000 }",
   MetricTransformations: [{MetricNamespace: !Sub "Lictor/${Name}", MetricName: FailedCallsPercent, MetricValue: $.lictor.FailedCallsPercent}]}
 CallsFailAlarm:
  Type: AWS::CloudWatch::Alarm
  DependsOn: [Service, CallsFailFilter]
  Properties: {
   AlarmName: !Sub "${Name}-calls-fail", Namespace: !Sub "Lictor/${Name}", MetricName: FailedCallsPercent, Statistic: Average,
   AlarmDescription: "Over 5 % of all calls fail. The web UI names the services. lictor silence or a service-alarm exempts one.",
   ComparisonOperator: GreaterThanThreshold, Threshold: 5, Period: 60, EvaluationPeriods: 5, TreatMissingData: notBreaching,
   AlarmActions: !If [Notifies, !Ref AlarmActions, []], OKActions: !If [Notifies, !Ref AlarmActions, []]}
 RevisionWithdrawnFilter:
  Type: AWS::Logs::MetricFilter
  Properties: {FilterName: WithdrawnRevisions, LogGroupName: !Ref ServerLogs, FilterPattern: "{ $.lictor.WithdrawnRevisions > -1000000 }",
   MetricTransformations: [{MetricNamespace: !Sub "Lictor/${Name}", MetricName: WithdrawnRevisions, MetricValue: $.lictor.WithdrawnRevisions}]}
 RevisionWithdrawnAlarm:
  Type: AWS::CloudWatch::Alarm
  DependsOn: [Service, RevisionWithdrawnFilter]
  Properties: {
   AlarmName: !Sub "${Name}-revision-withdrawn", Namespace: !Sub "Lictor/${Name}", MetricName: WithdrawnRevisions, Statistic: Maximum,
   AlarmDescription: "The mesh has withdrawn a bad revision. The overview of the web UI names it.",
   ComparisonOperator: GreaterThanThreshold, Threshold: 0, Period: 60, EvaluationPeriods: 1, TreatMissingData: notBreaching,
   AlarmActions: !If [Notifies, !Ref AlarmActions, []], OKActions: !If [Notifies, !Ref AlarmActions, []]}
 LastingErrorFilter:
  Type: AWS::Logs::MetricFilter
  Properties: {FilterName: LastingErrors, LogGroupName: !Ref ServerLogs, FilterPattern: "{ $.lictor.LastingErrors > -1000000 }",
   MetricTransformations: [{MetricNamespace: !Sub "Lictor/${Name}", MetricName: LastingErrors, MetricValue: $.lictor.LastingErrors}]}
 LastingErrorAlarm:
  Type: AWS::CloudWatch::Alarm
  DependsOn: [Service, LastingErrorFilter]
  Properties: {
   AlarmName: !Sub "${Name}-lasting-error", Namespace: !Sub "Lictor/${Name}", MetricName: LastingErrors, Statistic: Maximum,
   AlarmDescription: !Sub "An error lasts, such as failing calls to a service. To see it:
    aws logs tail ${ServerLogs} --region ${AWS::Region} --since 1h --format short --filter-pattern ErrorHeadline",
   ComparisonOperator: GreaterThanThreshold, Threshold: 0, Period: 60, EvaluationPeriods: 1, TreatMissingData: notBreaching,
   AlarmActions: !If [Notifies, !Ref AlarmActions, []], OKActions: !If [Notifies, !Ref AlarmActions, []]}
 AnotherLastingErrorFilter:
  Type: AWS::Logs::MetricFilter
  Properties: {FilterName: AnotherError, LogGroupName: !Ref ServerLogs, FilterPattern: "{ $.lictor.AnotherError > -1000000 }",
   MetricTransformations: [{MetricNamespace: !Sub "Lictor/${Name}", MetricName: AnotherError, MetricValue: $.lictor.AnotherError}]}
 AnotherLastingErrorAlarm:
  Type: AWS::CloudWatch::Alarm
  DependsOn: [Service, AnotherLastingErrorFilter]
  Properties: {
   AlarmName: !Sub "${Name}-another-lasting-error", Namespace: !Sub "Lictor/${Name}", MetricName: AnotherError, Statistic: Maximum,
   AlarmDescription: !Sub "A new error lasts beside an older one. To see both:
    aws logs tail ${ServerLogs} --region ${AWS::Region} --since 1h --format short --filter-pattern ErrorHeadline",
   ComparisonOperator: GreaterThanThreshold, Threshold: 0, Period: 60, EvaluationPeriods: 1, TreatMissingData: notBreaching,
   AlarmActions: !If [Notifies, !Ref AlarmActions, []], OKActions: !If [Notifies, !Ref AlarmActions, []]}

Outputs:
 Address:
  Description: For CONSUL_HTTP_ADDR.
  Value: !If [HasDomain, !Sub "https://server.${Domain}:8501", !Sub "https://server.${Name}.internal:8501"]
  Export: {Name: !Sub "${Name}-address"}
 ServerId:
  Description: For CONSUL_ECS_SERVER_ID.
  Value: !Sub ${Name}.${AWS::Region}.${AWS::AccountId}.lictor
  Export: {Name: !Sub "${Name}-server-id"}
 LoginServerId:
  Description: For lictor login -server-id.
  Value: !Sub ${Cluster}/${Name}
 CaSecret:
  Description: For CONSUL_CACERT_PEM.
  Value: !Ref CaCert
  Export: {Name: !Sub "${Name}-ca-secret"}
 TaskSecurityGroup:
  Value: !Ref TaskGroup
  Export: {Name: !Sub "${Name}-task-security-group"}
 TaskPolicy:
  Description: For task roles that log in by tags.
  Value: !Ref TaskPolicy
  Export: {Name: !Sub "${Name}-task-policy"}
 ExecutionPolicy:
  Value: !Ref ExecutionPolicy
  Export: {Name: !Sub "${Name}-execution-policy"}
 SecurityGroup:
  Description: The servers' group.
  Value: !Ref ServerGroup
  Export: {Name: !Sub "${Name}-server-security-group"}
 HostedZone:
  Description: To associate with other VPCs.
  Value: !GetAtt Namespace.HostedZoneId
 ManagementTokenSecret:
  Description: For emergencies. Its use fires an alarm.
  Value: !Ref ManagementToken
 GossipKeySecret:
  Value: !Ref GossipKey
 BackupBucket:
  Value: !Ref Bucket
 MeshCaKey:
  Value: !GetAtt MeshCaKey.Arn
 TaskRoleArn:
  Description: The servers' role.
  Value: !GetAtt ServerRole.Arn
 LoadBalancer:
  Condition: HasLoadBalancer
  Value: !GetAtt LoadBalancer.DNSName
 LoadBalancerZone:
  Condition: HasLoadBalancer
  Value: !GetAtt LoadBalancer.CanonicalHostedZoneID
