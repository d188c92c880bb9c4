import { App, Stack } from 'aws-cdk-lib';
import { Match, Template } from 'aws-cdk-lib/assertions';
import * as ecs from 'aws-cdk-lib/aws-ecs';
import * as iam from 'aws-cdk-lib/aws-iam';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ControlPlane } from '../src';

process.env.CDK_VALIDATION = 'false'; // the CDK's own linter of templates would take most of the time

const registry = '123456789012.dkr.ecr.us-west-2.amazonaws.com';
const admins = ['arn:aws:iam::123456789012:role/Admin'];
const assumedBy = new iam.ServicePrincipal('ecs-tasks.amazonaws.com');

const owned = (stack: Stack) => new iam.Role(stack, 'Shared', { assumedBy, roleName: 'shared' });
const imported = (stack: Stack) => iam.Role.fromRoleArn(stack, 'Shared', 'arn:aws:iam::123456789012:role/ecs/shared');

function setUp(newRole: (stack: Stack) => iam.IRole, consulEcsImage = `${registry}/consul-ecs:1`) {
  const app = new App();
  const base = new Stack(app, 'Base');
  const cluster = new ecs.Cluster(base, 'Cluster');
  const role = newRole(base);
  const servers = new Stack(app, 'Servers');
  const props = { cluster, admins, consulImage: 'c:1', consulEcsImage, uniqueAuditLog: true };
  const { mesh } = new ControlPlane(servers, 'Lictor', { ...props, executionRoles: [role] });
  return { app, servers, role, mesh };
}

function definition(stack: Stack, id: string, executionRole: iam.IRole): ecs.TaskDefinition {
  const task = new ecs.FargateTaskDefinition(stack, id, { executionRole });
  task.addContainer('app', { image: ecs.ContainerImage.fromRegistry('app') });
  return task;
}

function policies(app: App, type: string) {
  const resources = app.synth().stacks.flatMap((stack) => Object.values(Template.fromJSON(stack.template).findResources(type)));
  return resources.map((resource) => resource.Properties);
}

for (const { name, newRole, stacks, byName } of [
  { name: 'a role of the app, in one stack', newRole: owned, stacks: 1 },
  { name: 'a role of the app, in 40 stacks', newRole: owned, stacks: 40 },
  { name: 'a role of the app that they import, in one stack', newRole: owned, stacks: 1, byName: true },
  { name: 'an imported role, in 40 stacks', newRole: imported, stacks: 40, byName: true },
]) {
  test(`40 services share one policy: ${name}`, () => {
    const { app, role, mesh } = setUp(newRole);
    for (let i = 0; i < stacks; i++) {
      const team = new Stack(app, `Team${i}`);
      const executionRole = byName ? iam.Role.fromRoleName(team, 'Role', 'shared') : role;
      for (let j = 0; j < 40 / stacks; j++) {
        const options = { name: `service-${i}-${j}`, tagRole: false, sidecarLogGroup: '/ecs/lictor/tasks' };
        mesh.add(definition(team, `Task${j}`, executionRole), options);
      }
    }

    assert.equal(policies(app, 'AWS::IAM::Policy').length, 0);
    const managed = policies(app, 'AWS::IAM::ManagedPolicy');
    assert.deepEqual(managed.map((policy) => policy.Roles.length), [1]);
    const document = JSON.stringify(managed[0].PolicyDocument); // its references are longer than their values
    assert.ok(document.length <= 6144, `the policy has ${document.length} characters, want at most 6,144`);
    for (const arn of [/\/consul-ecs"/, /\/consul-ecs-envoy"/, /CaSecret/, /\/ecs\/lictor\/tasks:\*/]) assert.match(document, arn);
  });
}

test('a task waits for the shared policy, and still gets what that lacks', () => {
  const { app, servers, role, mesh } = setUp(imported, `${registry}/consul-ecs@sha256:0a1b`);
  mesh.add(definition(servers, 'Web', role), { name: 'web', tagRole: false, sidecarLogGroup: 'own' });
  mesh.add(definition(servers, 'Api', iam.Role.fromRoleName(servers, 'Other', 'other')), { name: 'api', tagRole: false });

  const statements = policies(app, 'AWS::IAM::Policy').map((policy) => [policy.Roles[0], policy.PolicyDocument.Statement.length]);
  assert.deepEqual(Object.fromEntries(statements), { shared: 1, other: 4 });
  const DependsOn = Match.arrayWith([Match.stringLikeRegexp('LictorExecutionPolicy')]);
  Template.fromStack(servers).hasResource('AWS::ECS::TaskDefinition', { DependsOn });
});
