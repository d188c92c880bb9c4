// What cdk-nag and Checkov find in the servers' resources, and why it stays. CDK drops the template's comments, which suppress the same.
import { type CfnResource, Token } from 'aws-cdk-lib';
import type { Topic } from 'aws-cdk-lib/aws-sns';
import type { CfnInclude } from 'aws-cdk-lib/cloudformation-include';
import { skipCheckov, suppress } from './suppressions';

const secrets = ['CaCert', 'CaKey', 'GossipKey', 'ManagementToken'];

const findings: { resources: string[]; rule?: string; finding?: string; checkov?: string[]; reason: string }[] = [
  { resources: ['TaskDefinition'], rule: 'ECS2', reason: 'The variables have settings and the ARNs of secrets, but not their values.' },
  {
    resources: ['ExecutionRole'],
    rule: 'IAM4',
    finding: 'Policy::arn:<AWS::Partition>:iam::aws:policy/service-role/AmazonECSTaskExecutionRolePolicy',
    reason: "Only ECS uses the role, to write logs and to pull an image of any repository. The servers do not get the role's credentials.",
  },
  {
    resources: ['ServerPolicy'],
    rule: 'IAM5',
    reason:
      "cdk-nag cannot evaluate the policy's conditions. Its wildcards are for snapshots, the clusters' tasks and services, " +
      "reading CodeDeploy's targets, ECS Exec, and the key of a snapshot to restore.",
  },
  {
    resources: ['TaskPolicy'],
    rule: 'IAM5',
    finding: 'Resource::arn:<AWS::Partition>:iam::<AWS::AccountId>:role/*',
    reason: "A condition limits iam:GetRole to the roles with the tags of the caller's own service.",
  },
  { resources: secrets, rule: 'SMG4', reason: 'A new value has to be coordinated with the running servers, which a schedule cannot do.' },
  { resources: secrets, checkov: ['CKV_AWS_149'], reason: 'Secrets Manager encrypts it with its own key, and IAM limits who reads it.' },
  { resources: ['Bucket'], rule: 'S1', checkov: ['CKV_AWS_18'], reason: 'Access logs need a second bucket. CloudTrail can log reads.' },
  { resources: ['LoadBalancer'], rule: 'ELB2', checkov: ['CKV_AWS_91'], reason: 'The servers have an audit log, which names the caller.' },
  { resources: ['Listener'], checkov: ['CKV_AWS_2', 'CKV_AWS_103'], reason: 'TLS 1.2 or later ends at the listener or at the servers.' },
  {
    resources: ['ServerGroup', 'TaskGroup', 'LoadBalancerGroup'],
    checkov: ['CKV_AWS_23'],
    reason: 'Adding a description to an inline rule can interrupt the traffic of an existing stack.',
  },
  { resources: ['ServerLogs', 'TaskLogs', 'AuditLogs'], checkov: ['CKV_AWS_158'], reason: 'CloudWatch encrypts logs with its own keys.' },
];

/** For each resource that admits a CIDR block, the parameter with that block. */
const clientParameters = { HttpsFromClients: 'Clients', GrpcFromClients: 'Clients', LoadBalancerGroup: 'LoadBalancerClients' };

/** Suppresses the findings in control-plane.yaml, except about a CIDR block that may be the whole internet. */
export function suppressInTemplate(template: CfnInclude, parameters: Readonly<Record<string, string>>): void {
  for (const { resources, rule, finding, checkov, reason } of findings) {
    for (const resource of resources.map((id) => template.getResource(id))) {
      if (rule) suppress(resource, { rule, finding, reason });
      if (checkov) skipCheckov(resource, checkov, reason);
    }
  }
  for (const [id, parameter] of Object.entries(clientParameters)) {
    const block = parameters[parameter] ?? '';
    if (Token.isUnresolved(block) || block.endsWith('/0')) continue;
    suppress(template.getResource(id), { rule: 'EC23', reason: `cdk-nag cannot evaluate ${parameter}, which is ${block || 'not set'}.` });
  }
}

/** Suppresses the findings about the topic of alarmEmails. */
export function suppressInTopic(topic: Topic): void {
  const resource = topic.node.defaultChild as CfnResource;
  suppress(resource, { rule: 'SNS3', reason: "The topic is only for CloudWatch's alarms, which rely on its default policy." });
  skipCheckov(resource, ['CKV_AWS_26'], 'Notifications have no secrets, and CloudWatch cannot publish with the AWS managed key.');
}
