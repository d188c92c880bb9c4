import { App, PermissionsBoundary, Stack, type StackProps } from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import * as ecs from 'aws-cdk-lib/aws-ecs';
import * as iam from 'aws-cdk-lib/aws-iam';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ControlPlane, Mesh } from '../src';

process.env.CDK_VALIDATION = 'false'; // the CDK's own linter of templates would take most of the time

const arn = 'arn:aws:iam::123456789012:policy/Boundary';
const admins = ['arn:aws:iam::123456789012:role/Admin'];
const servers = { consulImage: 'consul:1', consulEcsImage: 'consul-ecs:1', admins, uniqueAuditLog: true };

interface Case {
  readonly permissionsBoundaryArn?: string;
  readonly templateParameters?: Record<string, string>;
  readonly context?: Record<string, unknown>;
  readonly stackProps?: StackProps;
  readonly policy?: (stack: Stack) => iam.IManagedPolicy;
}

/** Returns the boundary of each role that the library creates, with the nested stack's parameters and condition evaluated. */
function boundaries({ permissionsBoundaryArn, templateParameters, context, stackProps, policy }: Case): unknown[] {
  const stack = new Stack(new App({ context }), 'Shop', stackProps);
  if (policy) iam.PermissionsBoundary.of(stack).apply(policy(stack));
  const cluster = new ecs.Cluster(stack, 'Cluster');
  const props = { cluster, ...servers, permissionsBoundaryArn, parameters: templateParameters };
  const { mesh, template } = new ControlPlane(stack, 'Lictor', props);
  const task = new ecs.FargateTaskDefinition(stack, 'Task');
  task.addContainer('app', { image: ecs.ContainerImage.fromRegistry('web:1') });
  mesh.add(task, { name: 'web' });

  const parent = Template.fromStack(stack);
  const parameters = Object.values(parent.findResources('AWS::CloudFormation::Stack'))[0]?.Properties.Parameters;
  const nested = Object.values(Template.fromStack(template.stack).findResources('AWS::IAM::Role')).map((role) => {
    const value = role.Properties.PermissionsBoundary;
    if (!value?.['Fn::If']) return parameters[value?.Ref] ?? value;
    assert.deepEqual(value, { 'Fn::If': ['HasBoundary', { Ref: 'PermissionsBoundary' }, { Ref: 'AWS::NoValue' }] });
    return parameters.PermissionsBoundary;
  });
  assert.ok(nested.length > 0, 'the nested stack has no roles');
  const executionRole = Object.entries(parent.findResources('AWS::IAM::Role')).find(([id]) => id.startsWith('TaskExecutionRole'));
  assert.ok(executionRole, 'add() created no execution role');
  return [...nested, executionRole[1].Properties.PermissionsBoundary];
}

function named(name: string) {
  return { 'Fn::Join': ['', ['arn:', { Ref: 'AWS::Partition' }, ':iam::', { Ref: 'AWS::AccountId' }, `:policy/${name}`]] };
}

function newPolicy(stack: Stack): iam.IManagedPolicy {
  const statements = [new iam.PolicyStatement({ actions: ['ecs:*'], resources: ['*'] })];
  const policy = new iam.ManagedPolicy(stack, 'Own', { statements });
  (policy.node.defaultChild as iam.CfnManagedPolicy).overrideLogicalId('Own');
  return policy;
}

const stackProps = { permissionsBoundary: PermissionsBoundary.fromArn(arn) };
const cases: [string, Case, unknown][] = [
  ['none', {}, undefined],
  ['the property', { permissionsBoundaryArn: arn }, arn],
  ["the template's parameter", { templateParameters: { PermissionsBoundary: arn } }, arn],
  ["the stack's property", { stackProps }, arn],
  ["the stack's property overrides ours", { stackProps, permissionsBoundaryArn: `${arn}2` }, arn],
  ['the context', { context: { '@aws-cdk/core:permissionsBoundary': { name: 'cdk-${Qualifier}' } } }, named('cdk-hnb659fds')],
  ['an applied policy of the account', { policy: (stack) => iam.ManagedPolicy.fromManagedPolicyName(stack, 'B', 'B') }, named('B')],
  ['an applied policy of the stack', { policy: newPolicy }, { Ref: 'Own' }],
];
for (const [name, settings, want] of cases) {
  test(`permissions boundary: ${name}`, () => {
    for (const got of boundaries(settings)) assert.deepEqual(got, want);
  });
}

test("the property leaves the app's own roles alone", () => {
  const stack = new Stack();
  const task = new ecs.FargateTaskDefinition(stack, 'Task');
  task.addContainer('app', { image: ecs.ContainerImage.fromRegistry('web:1') });
  task.obtainExecutionRole();
  const mesh = Mesh.fromExports(stack, 'Mesh', { name: 'lictor', consulEcsImage: 'consul-ecs:1', permissionsBoundaryArn: arn });
  mesh.add(task, { name: 'web' });
  assert.doesNotMatch(JSON.stringify(Template.fromStack(stack)), /Boundary/);
});

test("a policy's name is no boundary", () => {
  const props = { name: 'lictor', consulEcsImage: 'consul-ecs:1', permissionsBoundaryArn: 'Boundary' };
  assert.throws(() => Mesh.fromExports(new Stack(), 'Mesh', props), /permissionsBoundaryArn: "Boundary" must be the ARN/);
  assert.throws(() => boundaries(props), /"Boundary" must be the ARN/);
});
