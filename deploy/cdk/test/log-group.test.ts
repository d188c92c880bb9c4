import { App, Stack } from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import * as ecs from 'aws-cdk-lib/aws-ecs';
import * as iam from 'aws-cdk-lib/aws-iam';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ControlPlane, Mesh, type ServiceOptions } from '../src';

process.env.CDK_VALIDATION = 'false'; // the CDK's own linter of templates would take most of the time

const group = '/ecs/lictor/tasks';
const consulEcsImage = 'consul-ecs:1';
const caSecret = 'arn:aws:secretsmanager:us-west-2:123456789012:secret:ca';

function exported(stack: Stack): Mesh {
  return Mesh.fromExports(stack, 'Mesh', { name: 'lictor', consulEcsImage });
}

function servers(stack: Stack, executionRoles?: iam.IRole[]): Mesh {
  const props = { cluster: new ecs.Cluster(stack, 'Cluster'), admins: ['arn:aws:iam::123456789012:role/Admin'], uniqueAuditLog: true };
  return new ControlPlane(stack, 'Lictor', { ...props, consulImage: 'consul:1', consulEcsImage, executionRoles }).mesh;
}

function imported(stack: Stack, mutable = true): iam.IRole {
  return iam.Role.fromRoleName(stack, 'Execution', 'execution', { mutable });
}

function customized(stack: Stack): iam.IRole {
  iam.Role.customizeRoles(stack, { usePrecreatedRoles: { 'Shop/Execution': 'execution', 'Shop/Task/TaskRole': 'task' } });
  return new iam.Role(stack, 'Execution', { assumedBy: new iam.ServicePrincipal('ecs-tasks.amazonaws.com') });
}

interface Case {
  readonly name: string;
  readonly mesh?: (stack: Stack, role?: iam.IRole) => Mesh;
  readonly role?: (stack: Stack) => iam.IRole;
  readonly options?: Partial<ServiceOptions>;
  readonly logsToServers: boolean;
}

const cases: Case[] = [
  { name: 'a ControlPlane', mesh: (stack) => servers(stack), logsToServers: true },
  { name: 'a role in executionRoles', mesh: (stack, role) => servers(stack, role && [role]), role: imported, logsToServers: true },
  { name: 'exports', logsToServers: true },
  { name: 'an imported role', role: imported, logsToServers: true },
  { name: 'an immutable role', role: (stack) => imported(stack, false), logsToServers: false },
  { name: 'customizeRoles', role: customized, options: { tagRole: false }, logsToServers: false },
  { name: 'grantExecutionRole: false', options: { grantExecutionRole: false }, logsToServers: false },
  { name: "sidecarLogGroup: 'none'", options: { sidecarLogGroup: 'none' }, logsToServers: false },
  {
    name: 'servers that may lack the group',
    mesh: (stack) => new Mesh(stack, 'Mesh', { name: 'lictor', serverAddr: 'https://consul.internal:8501', caSecret, consulEcsImage }),
    logsToServers: false,
  },
  {
    name: 'servers in another region',
    mesh: (stack) => exported(new Stack(stack.node.root, 'Servers', { env: { region: 'eu-west-1' } })),
    logsToServers: false,
  },
];

for (const { name, mesh = exported, role, options, logsToServers } of cases) {
  test(`the sidecar logs to the servers' group only where it may: ${name}`, () => {
    const stack = new Stack(new App(), 'Shop');
    const executionRole = role?.(stack);
    const task = new ecs.FargateTaskDefinition(stack, 'Task', { executionRole });
    const logging = ecs.LogDrivers.awsLogs({ streamPrefix: 'app' });
    task.addContainer('app', { image: ecs.ContainerImage.fromRegistry('app'), logging });
    mesh(stack, executionRole).add(task, { name: 'web', ...options });

    const template = Template.fromStack(stack);
    const [definition] = Object.values(template.findResources('AWS::ECS::TaskDefinition'));
    const containers: { LogConfiguration: { Options: Record<string, string> } }[] = definition?.Properties.ContainerDefinitions;
    const [app, sidecar] = containers.map((c) => c.LogConfiguration.Options);
    assert.deepEqual(sidecar?.['awslogs-group'], logsToServers ? group : app?.['awslogs-group']);
    const policies = JSON.stringify([template.findResources('AWS::IAM::Policy'), template.findResources('AWS::IAM::ManagedPolicy')]);
    assert.equal(policies.includes(`:log-group:${group}:*`), logsToServers);
  });
}
