import { App, CfnParameter, NestedStack, Stack } from 'aws-cdk-lib';
import { Annotations, Match, Template } from 'aws-cdk-lib/assertions';
import { Schedule } from 'aws-cdk-lib/aws-applicationautoscaling';
import * as ec2 from 'aws-cdk-lib/aws-ec2';
import * as ecs from 'aws-cdk-lib/aws-ecs';
import * as patterns from 'aws-cdk-lib/aws-ecs-patterns';
import * as elb from 'aws-cdk-lib/aws-elasticloadbalancingv2';
import * as iam from 'aws-cdk-lib/aws-iam';
import { LogGroup } from 'aws-cdk-lib/aws-logs';
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { ControlPlane, type ControlPlaneProps, Mesh, type MeshProps, type ServiceOptions } from '../src';

const image = ecs.ContainerImage.fromRegistry('web:1');
const assumedBy = new iam.ServicePrincipal('ecs-tasks.amazonaws.com');
const roleArn = 'arn:aws:iam::123456789012:role/shared';
const images = { consulImage: 'consul:1', consulEcsImage: 'consul-ecs:1' };
const servers = {
  ...images,
  admins: ['arn:aws:sts::111122223333:assumed-role/Admin/alice', 'arn:aws:iam::111122223333:user/bob'],
  uniqueAuditLog: false,
};
const settings = {
  name: 'lictor',
  serverId: 'lictor',
  serverAddr: 'https://server.lictor.internal:8501',
  caSecret: 'arn:aws:secretsmanager:us-west-2:123456789012:secret:ca',
  consulEcsImage: 'registry.example:5000/consul-ecs:1',
  taskSecurityGroup: 'sg-0123456789abcdef0',
};

function setUp(props: Partial<MeshProps> = {}) {
  const app = new App({ analyticsReporting: false });
  const stack = new Stack(app, 'Shop');
  const vpc = new ec2.Vpc(stack, 'Vpc', { natGateways: 1, restrictDefaultSecurityGroup: false });
  return { app, stack, cluster: new ecs.Cluster(stack, 'Cluster', { vpc }), mesh: new Mesh(stack, 'Mesh', { ...settings, ...props }) };
}

function definition(stack: Stack, id: string, props?: ecs.FargateTaskDefinitionProps, container?: Partial<ecs.ContainerDefinitionOptions>) {
  const result = new ecs.FargateTaskDefinition(stack, id, props);
  result.addContainer('app', { image, portMappings: [{ containerPort: 8080 }], ...container });
  return result;
}

function resources(template: Template, type: string) {
  return Object.values(template.findResources(`AWS::${type}`)).map((resource) => resource.Properties);
}

function containers(stack: Stack) {
  return resources(Template.fromStack(stack), 'ECS::TaskDefinition')[0].ContainerDefinitions;
}

function allows(template: Template, role: string, statement: Record<string, unknown>) {
  template.hasResourceProperties('AWS::IAM::Policy', {
    Roles: [{ Ref: Match.stringLikeRegexp(role) }],
    PolicyDocument: { Statement: Match.arrayWith([Match.objectLike(statement)]) },
  });
}

function warned(stack: Stack, pattern: string) {
  return Annotations.fromStack(stack).findWarning('*', Match.stringLikeRegexp(pattern)).map((warning) => warning.id);
}

function arnOf(id: string) {
  return { 'Fn::GetAtt': [Match.stringLikeRegexp(id), 'Arn'] };
}

// TestStacks_SameContainers in deploy/terraform writes the file, and compares the other tools with the same results.
for (const line of readFileSync('test/definitions.jsonl', 'utf8').trim().split('\n')) {
  const c = JSON.parse(line);
  test(`same as lictor task-definition: ${c.case}`, () => {
    const stack = new Stack();
    const task = new ecs.TaskDefinition(stack, 'Task', {
      compatibility: ecs.Compatibility.EC2,
      networkMode: ecs.NetworkMode.AWS_VPC,
      memoryMiB: c.hasMemory ? '512' : undefined,
    });
    const resource = task.node.defaultChild as ecs.CfnTaskDefinition;
    resource.containerDefinitions = c.containers;
    const generate = () => {
      const { servicesFile, ...options } = c.options;
      new Mesh(stack, 'Mesh', { ...settings, servicesFile }).add(task, { name: 'web', ...options });
      return stack.resolve(resource.containerDefinitions);
    };
    if (c.refused) {
      assert.throws(generate, new RegExp(c.refused, 'i'));
      return;
    }
    assert.deepEqual(generate(), c.want.containerDefinitions);
    const warnings = task.node.metadata.filter((entry) => entry.type === 'aws:cdk:warning').map((entry) => entry.data).join();
    assert.equal(warnings.includes('lictor:upstreams'), c.warnings.upstreams);
    assert.equal(warnings.includes('lictor:logRouter'), c.warnings.log_router);
    assert.equal(warnings.includes('lictor:readiness'), c.warnings.readiness);
    assert.doesNotMatch(warnings, /cpu/i);
    assert.deepEqual(stack.resolve(resource.volumes) ?? [], c.want.volumes ?? []);
    assert.deepEqual(resource.tags.tagValues(), c.taskTags);
    assert.deepEqual((task.taskRole.node.defaultChild as iam.CfnRole).tags.tagValues(), c.roleTags);
  });
}

test('a load balanced pattern keeps its resources and its target, and its rules stay off the shared group', () => {
  const [before, after] = [false, true].map((inMesh) => {
    const { stack, cluster, mesh } = setUp();
    const web = new patterns.ApplicationLoadBalancedFargateService(stack, 'Web', { cluster, taskImageOptions: { image } });
    if (inMesh) mesh.add(web, { name: 'web' });
    web.service.connections.allowFromAnyIpv4(ec2.Port.tcp(9000));
    return Template.fromStack(stack);
  });
  assert.ok(before && after);
  for (const [id, resource] of Object.entries<{ Type: string; Properties: object }>(before.toJSON().Resources)) {
    assert.equal(after.toJSON().Resources[id].Type, resource.Type);
    if (!/IAM|ECS/.test(resource.Type)) assert.deepEqual(after.toJSON().Resources[id].Properties, resource.Properties);
  }
  const [service] = resources(before, 'ECS::Service');
  service.NetworkConfiguration.AwsvpcConfiguration.SecurityGroups.push(settings.taskSecurityGroup);
  assert.deepEqual(resources(after, 'ECS::Service'), [service]);
  assert.equal(JSON.stringify(after).split(settings.taskSecurityGroup).length, 2);
  allows(after, 'TaskRole', { Action: 'iam:GetRole', Resource: arnOf('TaskRole') });
  allows(after, 'ExecutionRole', { Action: 'secretsmanager:GetSecretValue', Resource: Match.arrayWith([settings.caSecret]) });
});

test('the shared group in the connections of a service gives a warning', () => {
  const { stack, cluster, mesh } = setUp();
  const shared = [ec2.SecurityGroup.fromSecurityGroupId(stack, 'Group', settings.taskSecurityGroup)];
  for (const [name, securityGroups] of [['web', shared], ['api', []]] as const) {
    const taskDefinition = definition(stack, `${name}Task`);
    mesh.add(new ecs.FargateService(stack, name, { cluster, taskDefinition, securityGroups: [...securityGroups] }), { name });
  }
  assert.deepEqual(warned(stack, 'applies to all tasks'), ['/Shop/web']);
});

test('containers added later wait for the sidecar, and the log router that CDK adds does not', () => {
  const { stack, mesh } = setUp();
  const task = new ecs.FargateTaskDefinition(stack, 'Task');
  mesh.add(task, { name: 'web' });
  const container = task.addContainer('app', { image, logging: ecs.LogDrivers.firelens({ options: { Name: 'stdout' } }) });
  container.addPortMappings({ containerPort: new CfnParameter(stack, 'Port', { type: 'Number' }).valueAsNumber });
  const [app, router, sidecar, drain] = containers(stack);
  assert.equal(task.defaultContainer, container);
  assert.deepEqual(app.DependsOn, [{ ContainerName: sidecar.Name, Condition: 'HEALTHY' }]);
  assert.deepEqual([router.Name, router.DependsOn], ['log-router', undefined]);
  assert.deepEqual([sidecar.LogConfiguration, drain.LogConfiguration], [router.LogConfiguration, router.LogConfiguration]);
  assert.deepEqual(sidecar.Environment[2], { Name: 'CONSUL_ECS_PORT', Value: { Ref: 'Port' } });
});

test('EC2 services that share a definition get the group once, and propagate the namespace', () => {
  const { stack, cluster, mesh } = setUp();
  cluster.addCapacity('Hosts', { instanceType: new ec2.InstanceType('m5.large') });
  const taskDefinition = new ecs.Ec2TaskDefinition(stack, 'Task', { networkMode: ecs.NetworkMode.AWS_VPC });
  taskDefinition.addContainer('app', { image, memoryLimitMiB: 128 });
  const securityGroups = [ec2.SecurityGroup.fromSecurityGroupId(stack, 'Group', settings.taskSecurityGroup)];
  for (const id of ['Blue', 'Green']) {
    mesh.add(new ecs.Ec2Service(stack, id, { cluster, taskDefinition, securityGroups }), { name: 'web', namespace: 'shop' });
  }
  Template.fromStack(stack).allResourcesProperties('AWS::ECS::Service', {
    PropagateTags: 'TASK_DEFINITION',
    NetworkConfiguration: { AwsvpcConfiguration: { SecurityGroups: [settings.taskSecurityGroup] } },
  });
  assert.equal(containers(stack).length, 2);
  assert.throws(() => mesh.add(taskDefinition, { name: 'api' }), /already in the mesh with other options/);
});

test("a scheduled task's rule gets the group, and may pass a new execution role", () => {
  const { stack, cluster, mesh } = setUp();
  const job = new patterns.ScheduledFargateTask(stack, 'Job', {
    cluster,
    schedule: Schedule.expression('rate(1 hour)'),
    scheduledFargateTaskDefinitionOptions: { taskDefinition: definition(stack, 'Task') },
  });
  mesh.add(job, { name: 'job', port: 0 });
  const template = Template.fromStack(stack);
  const network = resources(template, 'Events::Rule')[0].Targets[0].EcsParameters.NetworkConfiguration;
  assert.equal(network.AwsVpcConfiguration.SecurityGroups[1], settings.taskSecurityGroup);
  allows(template, 'EventsRole', { Action: 'iam:PassRole', Resource: arnOf('ExecutionRole') });
});

test('cpu moves unless it is a parameter, and meshCpu is bounded', () => {
  const { stack, mesh } = setUp();
  const cpu = new CfnParameter(stack, 'Cpu', { type: 'Number' }).valueAsNumber;
  mesh.add(definition(stack, 'Moved', { cpu: 256 }, { cpu: 256 }), { name: 'moved' });
  mesh.add(definition(stack, 'Full', { cpu: 256 }, { cpu: 128 }), { name: 'full', meshCpu: 128 });
  mesh.add(definition(stack, 'Unknown', { cpu: 256 }, { cpu }), { name: 'unknown' });
  mesh.add(definition(stack, 'UnknownWithSetting', { cpu: 256 }, { cpu }), { name: 'set', meshCpu: 128 });
  const shares = Object.values(Template.fromStack(stack).findResources('AWS::ECS::TaskDefinition')).map((r) =>
    r.Properties.ContainerDefinitions.map((c: { Cpu?: unknown }) => c.Cpu),
  );
  const parameter = { Ref: 'Cpu' };
  assert.deepEqual(shares, [[128, 96, 32], [128, 96, 32], [parameter, undefined, undefined], [parameter, 96, 32]]);

  const over = setUp();
  over.mesh.add(definition(over.stack, 'Web', { cpu: 256 }, { cpu: 256 }), { name: 'web', meshCpu: 32 });
  assert.throws(() => Template.fromStack(over.stack), /32 and the 256 of your containers are more than the task's cpu of 256/);
});

test('the port of an optional container counts behind a load balancer', () => {
  const { stack, cluster, mesh } = setUp();
  const taskDefinition = definition(stack, 'Web');
  taskDefinition.addContainer('admin', { image, essential: false, portMappings: [{ containerPort: 81 }] });
  taskDefinition.addContainer('exporter', { image, essential: false, portMappings: [{ containerPort: 9100 }] });
  const service = new ecs.FargateService(stack, 'Service', { cluster, taskDefinition });
  const targets = [service.loadBalancerTarget({ containerName: 'admin' })];
  const balancer = new elb.ApplicationLoadBalancer(stack, 'Balancer', { vpc: cluster.vpc });
  balancer.addListener('Http', { port: 80 }).addTargets('Admin', { port: 80, targets });
  mesh.add(service, { name: 'web', ports: ['http:8080', 'admin:81', 'metrics:9100'] });
  assert.match(JSON.stringify(containers(stack)), /"LICTOR_OPTIONAL_PORTS","Value":"9100"/);
});

test('startTimeout can be a parameter, and excludes its variable', () => {
  const { stack, mesh } = setUp();
  const environment = { CONSUL_ECS_START_TIMEOUT: '10m' };
  mesh.add(definition(stack, 'Web'), { name: 'web', startTimeout: new CfnParameter(stack, 'Seconds', { type: 'Number' }).valueAsNumber });
  mesh.add(definition(stack, 'Api'), { name: 'api', environment });
  const values = resources(Template.fromStack(stack), 'ECS::TaskDefinition').map((task) => task.ContainerDefinitions[1].Environment.at(-1));
  assert.deepEqual(values.map((variable) => variable.Value), [{ Ref: 'Seconds' }, '10m']);

  const both = setUp();
  both.mesh.add(definition(both.stack, 'Web'), { name: 'web', startTimeout: 0, environment });
  assert.throws(() => containers(both.stack), /CONSUL_ECS_START_TIMEOUT follows from the options/);
});

test('imported and shared roles need the list', () => {
  const { stack, mesh } = setUp();
  const taskRole = new iam.Role(stack, 'Shared', { assumedBy });
  mesh.add(definition(stack, 'Web', { taskRole }), { name: 'web' });
  assert.throws(() => mesh.add(definition(stack, 'Api', { taskRole }), { name: 'api' }), /shared with web.*tagRole: false/);
  const frozen = new iam.Role(stack, 'Frozen', { assumedBy }).withoutPolicyUpdates();
  assert.throws(() => mesh.add(definition(stack, 'Db', { taskRole: frozen }), { name: 'db' }), /immutable/);
  const imported = iam.Role.fromRoleArn(stack, 'Imported', roleArn, { mutable: false });
  const task = definition(stack, 'Job', { taskRole: imported, executionRole: imported });
  assert.throws(() => mesh.add(task, { name: 'job' }), /imported.*tagRole: false/);
  mesh.add(task, { name: 'job', tagRole: false });
  const warnings = Annotations.fromStack(stack).findWarning('*', Match.stringLikeRegexp('immutable.*GetSecretValue'));
  assert.deepEqual(warnings.map((warning) => warning.id), ['/Shop/Job']);
});

test('the execution role pulls the image from ECR', () => {
  const { stack } = setUp();
  const consulEcsImage = `${stack.account}.dkr.ecr.${stack.region}.${stack.urlSuffix}/mesh/consul-ecs:1`;
  Mesh.fromExports(stack, 'Prod', { name: 'prod', consulEcsImage }).add(definition(stack, 'Task'), { name: 'web', proxy: 'envoy' });
  const repository = stack.formatArn({ service: 'ecr', resource: 'repository/mesh/consul-ecs-envoy' });
  allows(Template.fromStack(stack), 'ExecutionRole', { Resource: stack.resolve(repository) });
  assert.deepEqual(containers(stack)[1].Secrets[0].ValueFrom, { 'Fn::ImportValue': 'prod-ca-secret' });
});

test('a service in another stack imports from the servers, but not its image', () => {
  const { app, stack, cluster } = setUp();
  const taskRole = new iam.Role(stack, 'Listed', { assumedBy });
  const { mesh } = new ControlPlane(stack, 'Lictor', { cluster, ...servers, namePorts: [8080], roles: { [taskRole.roleArn]: ['web'] } });
  const team = new Stack(app, 'Team');
  const logging = ecs.LogDrivers.awsLogs({ streamPrefix: 'web', logGroup: new LogGroup(stack, 'Logs') });
  const taskDefinition = definition(team, 'Task', { taskRole }, { logging });
  mesh.add(new ecs.FargateService(team, 'Web', { cluster, taskDefinition }), { name: 'web', tagRole: false, listen: 'loopback' });
  const [own, sidecar] = containers(team);
  assert.equal(sidecar.Image, images.consulEcsImage);
  assert.match(sidecar.Environment[0].Value['Fn::ImportValue'], /Address/);
  assert.deepEqual(sidecar.Environment[3], { Name: 'CONSUL_ECS_NAME_PORTS', Value: '8080' });
  assert.match(own.LogConfiguration.Options['awslogs-group']['Fn::ImportValue'], /Logs/);
  assert.equal(sidecar.LogConfiguration.Options['awslogs-group'], '/ecs/lictor/tasks');
  Template.fromStack(stack).hasResourceProperties('AWS::CloudFormation::Stack', {
    Parameters: { Roles: { 'Fn::Join': ['', ['{"', arnOf('Listed'), '":["web"]}']] } },
  });
});

test("the service's own port among the mesh's name ports is refused, and each way out works", () => {
  const namePortsWith = (options: Partial<ServiceOptions>) => {
    const { stack, mesh } = setUp({ namePorts: [8080, 6379] });
    mesh.add(definition(stack, 'Task'), { name: 'web', ...options });
    return containers(stack)[1].Environment.find((v: { Name: string }) => v.Name === 'CONSUL_ECS_NAME_PORTS')?.Value;
  };
  assert.throws(() => namePortsWith({}), /port 8080.*listen: 'loopback'.*namePorts: \[6379\].*upstreams/s, 'SAFETY: it is accepted');
  assert.equal(namePortsWith({ listen: 'loopback' }), '6379,8080');
  assert.equal(namePortsWith({ namePorts: [6379] }), '6379');
  assert.equal(namePortsWith({ namePorts: [] }), undefined);
  assert.equal(namePortsWith({ namePorts: [], upstreams: ['api:9191'] }), undefined);
});

test('the exports of the servers stay when the last service leaves', () => {
  for (const nested of [false, true]) {
    const [used, unused] = [true, false].map((add) => {
      const { app, cluster } = setUp();
      const stack = new Stack(app, 'Servers');
      const { mesh } = new ControlPlane(nested ? new NestedStack(stack, 'Nested') : stack, 'Lictor', { cluster, ...servers });
      const team = new Stack(app, 'Team');
      const service = new ecs.FargateService(team, 'Web', { cluster, taskDefinition: definition(team, 'Task') });
      if (add) mesh.add(service, { name: 'web' });
      return Template.fromStack(stack).findOutputs('*');
    });
    assert.equal(Object.keys(used ?? {}).length, 4);
    assert.deepEqual(unused, used);
  }
});

test('people and controllers become parameters', () => {
  const { stack, cluster } = setUp();
  const role = 'arn:aws:iam::999999999999:role/c';
  const other = 'arn:aws:ecs:eu-west-1:999999999999:cluster/b';
  const controllers = [{ cluster: other, role }, { partition: 'p', cluster: other, role }];
  const namespaceOperators = { [role]: ['shop', 'p/billing'], [roleArn]: ['shop'] };
  assert.ok(new ControlPlane(stack, 'Lictor', { cluster, ...servers, controllers, namespaceOperators, strict: false }));
  Template.fromStack(stack).hasResourceProperties('AWS::CloudFormation::Stack', {
    Parameters: { Admins: servers.admins.join(','), Controllers: Match.serializedJson(controllers), Strict: 'false' },
  });
});

/** Returns the template of the servers' nested stack. */
function serversTemplate(callAs: (stack: Stack) => ControlPlaneProps['callAs']) {
  const { stack, cluster } = setUp();
  const plane = new ControlPlane(stack, 'Lictor', { cluster, ...servers, callAs: callAs(stack) });
  return Template.fromStack(Stack.of(plane.template)).toJSON();
}

function accessOf(template: ReturnType<typeof serversTemplate>) {
  const [consul] = template.Resources.TaskDefinition.Properties.ContainerDefinitions;
  return consul.Environment.find((variable: { Name?: string }) => variable.Name === 'LICTOR_ACCESS').Value['Fn::Sub'];
}

test('callAs changes only LICTOR_ACCESS, and nothing while it is empty', () => {
  const without = serversTemplate(() => undefined);
  assert.deepEqual(serversTemplate(() => ({})), without);

  const long = 'a'.repeat(97);
  const callAs = {
    [roleArn]: ['developers', 'shop/load_test', long, `shop-eu/${long}`, `team-eu/shop-eu/${long}`],
    'arn:aws:iam::123456789012:role/AWSReservedSSO_Developers_*': ['p/shop/tools'],
  };
  const access = accessOf(without);
  access[0] = access[0].replace(/\]\}$/, '], "CallAs": ${CallAs}}');
  access[1].CallAs = JSON.stringify(callAs);
  assert.deepEqual(serversTemplate(() => callAs), without);
});

test('callAs accepts a role of the same app', () => {
  const template = serversTemplate((stack) => ({ [new iam.Role(stack, 'Developer', { assumedBy }).roleArn]: ['developers'] }));
  const [before, { Ref: parameter }, after] = accessOf(template)[1].CallAs['Fn::Join'][1];
  assert.equal(`${before}ARN${after}`, '{"ARN":["developers"]}');
  assert.ok(parameter in template.Parameters);
});

test('alarmEmails adds a topic to the actions of the alarms', () => {
  const { stack, cluster } = setUp();
  const parameters = { AlarmActions: 'arn:pager' };
  assert.ok(new ControlPlane(stack, 'Lictor', { cluster, ...servers, alarmEmails: ['ops@example.com'], parameters }));
  const template = Template.fromStack(stack);
  const topic = { Ref: Object.keys(template.findResources('AWS::SNS::Topic'))[0] };
  template.hasResourceProperties('AWS::SNS::Subscription', { Protocol: 'email', Endpoint: 'ops@example.com', TopicArn: topic });
  template.hasResourceProperties('AWS::CloudFormation::Stack', {
    Parameters: { AlarmActions: { 'Fn::Join': ['', ['arn:pager,', topic]] } },
  });
});

test('invalid settings of the servers name the field', () => {
  for (const [props, message] of [
    [{ name: 'Prod' }, /Name: "Prod" must be at most 24/],
    [{ roles: { web: ['web'] } }, /Roles: .* must be a JSON object/],
    [{ roles: { [roleArn]: ['Web'] } }, /roles: "Web" must be/],
    [{ alarmEmails: [roleArn] }, /alarmEmails: .* must be one e-mail address/],
    [{ admins: [] }, /Admins: "" must be ARNs/],
    [{ viewers: [roleArn, `${roleArn}*`] }, /Viewers: .* must be ARNs/],
    [{ namespaceOperators: { [roleArn]: [] } }, /NamespaceOperators: /],
    [{ callAs: { [`${roleArn}*`]: ['developers'] } }, /callAs: .* must be the ARN/],
    [{ callAs: { [roleArn]: [] } }, /callAs: .* at least one name/],
    [{ callAs: { [roleArn]: ['*'] } }, /callAs: .* without wildcards/],
    [{ callAs: { [roleArn]: ['Developers'] } }, /callAs: .* in lower case/],
    [{ callAs: { [roleArn]: ['p/shop/a/b'] } }, /callAs: .*namespace\/]name/],
    [{ callAs: { [roleArn]: ['a', 'web-sidecar-proxy'] } }, /callAs: .* does not end in -sidecar-proxy/],
    [{ callAs: { [roleArn]: ['a'.repeat(98)] } }, /callAs: .* at most 113/],
    [{ callAs: { [roleArn]: [`shop-eu/${'a'.repeat(98)}`] } }, /callAs: .* at most 113/],
    [{ callAs: { [roleArn]: [`team-eu/shop-eu/${'a'.repeat(98)}`] } }, /callAs: .* at most 113/],
    [{ controllers: [{ role: roleArn, cluster: 'arn:aws:ecs:eu-west-1:999999999999:cluster/b' }] }, /Controllers: .* one account/],
    [{ parameters: { Servers: '2' } }, /Servers: "2" must be 0\|1\|3\|5/],
    [{ parameters: { Partition: '1shop' } }, /Partition: "1shop" must be/],
    [{ parameters: { Partition: 'shop-' } }, /Partition: "shop-" must be/],
    [{ parameters: { SecondCluster: 'arn:aws:ecs:eu-west-1:1:cluster/a b' } }, /SecondCluster: /],
    [{ parameters: { MeshCaArns: 'arn:aws:kms:*:111122223333:key/a' } }, /MeshCaArns: /],
    [{ roles: { [roleArn]: ['web-'] } }, /Roles: /],
    [{ roles: { [roleArn]: ['edge-gateway:web'] } }, /Roles: /],
    [{ parameters: { Sevrers: '3' } }, /Sevrers/],
    [{ parameters: { Name: 'prod' } }, /Name follows from/],
  ] as const) {
    const { stack, cluster } = setUp();
    assert.throws(() => new ControlPlane(stack, 'Lictor', { cluster, ...servers, ...props }), message);
  }
  assert.throws(() => setUp({ serverAddr: 'https://tools.example/consul' }), /serverAddr: .* without a path/);
});

test('the pattern of Roles accepts only JSON', () => {
  const { stack, cluster } = setUp();
  const { template } = new ControlPlane(stack, 'Lictor', { cluster, ...servers });
  const pattern = new RegExp(`^(?:${template.getParameter('Roles').allowedPattern})$`);
  const valid = JSON.stringify({ [roleArn]: ['web', 'api-gateway:edge.shop'], [`${roleArn}2`]: ['a_b'] }, null, 1);
  assert.match(valid, pattern);
  for (let i = 0; i < valid.length; i++) {
    for (const edit of ['', `,${valid[i]}`, '"', '\\']) {
      const text = valid.slice(0, i) + edit + valid.slice(i + 1);
      if (pattern.test(text)) assert.doesNotThrow(() => JSON.parse(text), text);
    }
  }
});

test('invalid options name the definition and the field', () => {
  const cases: Partial<ServiceOptions>[] = [
    { name: 'Web' }, { port: 20000 }, { port: 1, ports: ['http:2'] }, { ports: ['a:1', 'A:2'] }, { namePorts: [70000] },
    { namePorts: [8080], port: 81 }, { upstreams: ['db'] }, { upstreams: ['db:8080'] }, { listen: 'port:8080' }, { listen: 'trace' },
    { listen: 'loopback', port: 0 }, { outside: 'closed' }, { transparent: true }, { apps: ['nothing'] }, { proxy: 'envoy' },
    { environment: { CONSUL_ECS_SERVICE: 'api' } }, { name: 'a'.repeat(64) }, { namespace: 'my_shop' }, { partition: 'my_team' },
  ];
  for (const options of cases) {
    const { stack, mesh } = setUp({ consulEcsImage: 'consul-ecs@sha256:00' });
    assert.throws(() => {
      mesh.add(definition(stack, 'Task'), { name: 'web', ...options });
      containers(stack);
    }, new RegExp(`Shop/Task[:\\]] ${Object.keys(options)[0]}: `));
  }
  const { stack, mesh } = setUp();
  assert.throws(() => mesh.add(new ecs.Ec2TaskDefinition(stack, 'Bridge'), { name: 'web' }), /networkMode is bridge/);
});

test('App Mesh is refused, in a plain message', () => {
  const { stack, mesh } = setUp();
  const properties = { appPorts: [8080], proxyEgressPort: 15001, proxyIngressPort: 15000, ignoredUID: 1337 };
  const proxyConfiguration = new ecs.AppMeshProxyConfiguration({ containerName: 'app', properties });
  assert.throws(() => mesh.add(definition(stack, 'Proxy', { proxyConfiguration }), { name: 'web' }), /App Mesh/);
  mesh.add(definition(stack, 'Task', {}, { image: ecs.ContainerImage.fromRegistry('appmesh/aws-appmesh-envoy:1') }), { name: 'web' });
  assert.throws(() => containers(stack), /^(?!.*Resolution error).*Shop\/Task. the task is in App Mesh/s);
});

test("trace warns if it may drop the image's entry point", () => {
  const { stack, mesh } = setUp();
  for (const key of ['command', 'entryPoint']) mesh.add(definition(stack, key, {}, { [key]: ['web'] }), { name: 'web', listen: 'trace' });
  assert.deepEqual(warned(stack, 'ENTRYPOINT'), ['/Shop/command']);
});

test('every service of an added definition gets the group', () => {
  const { app, stack, cluster, mesh } = setUp();
  const taskDefinition = definition(stack, 'Task');
  mesh.add(taskDefinition, { name: 'web' });
  const same = new ecs.FargateService(new Stack(app, 'Team'), 'Web', { cluster, taskDefinition });
  const other = new ecs.FargateService(stack, 'Api', { cluster, taskDefinition: definition(stack, 'Other') });
  const inGroup = [same, other].map((s) => JSON.stringify(Template.fromStack(s.stack)).includes(settings.taskSecurityGroup));
  assert.deepEqual(inGroup, [true, false]);
});

test("a load balancer's port cannot be closed", () => {
  for (const port of [80, 8080]) {
    const { stack, cluster, mesh } = setUp();
    const web = new patterns.ApplicationLoadBalancedFargateService(stack, 'Web', { cluster, taskImageOptions: { image } });
    mesh.add(web, { name: 'web', port, listen: 'loopback', outside: 'closed' });
    if (port === 80) assert.throws(() => containers(stack), /load balancer cannot reach port 80/);
    else assert.equal(containers(stack).length, 3);
  }
});

test('an execution role of a base stack gets one policy beside the services', () => {
  const { app, stack, cluster } = setUp();
  const executionRole = new iam.Role(stack, 'Shared', { assumedBy });
  const { mesh } = new ControlPlane(new Stack(app, 'Servers'), 'Lictor', { cluster, ...servers });
  const team = new Stack(app, 'Team');
  for (const name of ['web', 'api']) mesh.add(definition(team, name, { executionRole }), { name });
  const template = Template.fromStack(team);
  const actions = ['secretsmanager:GetSecretValue', ['logs:CreateLogStream', 'logs:PutLogEvents']];
  const PolicyDocument = { Statement: actions.map((Action) => ({ Action })) };
  template.resourcePropertiesCountIs('AWS::IAM::Policy', { PolicyDocument }, 1);
  template.allResources('AWS::ECS::TaskDefinition', { DependsOn: [Match.stringLikeRegexp('LictorSidecar')] });
});

test('stacks that import one execution role name their policies differently', () => {
  const { app, mesh } = setUp();
  const teams = Array.from({ length: 12 }, (_, i) => new Stack(app, `Team${i}`));
  teams.forEach((team, i) => {
    const executionRole = iam.Role.fromRoleArn(team, 'Role', roleArn);
    mesh.add(definition(team, 'Task', { executionRole }), { name: 'web', tagRole: false, grantExecutionRole: i > 0 });
  });
  const policies = teams.flatMap((team) => resources(Template.fromStack(team), 'IAM::Policy'));
  assert.equal(new Set(policies.map((policy) => JSON.stringify(policy.PolicyName))).size, 11);
  assert.deepEqual(teams.flatMap((team) => warned(team, '10 KB')), ['/Team11/Task']);
});

test('ControlPlane warns of a missing partition or role', () => {
  for (const Partition of ['', 'default']) {
    const { stack, cluster } = setUp();
    const roles = { [roleArn]: ['api.shop'] };
    const { mesh } = new ControlPlane(stack, 'Lictor', { cluster, ...servers, roles, parameters: { Partition } });
    const taskRole = iam.Role.fromRoleArn(stack, 'Role', roleArn);
    mesh.add(definition(stack, 'Api', { taskRole }), { name: 'api', namespace: 'shop', tagRole: false });
    mesh.add(definition(stack, 'Web', { taskRole }), { name: 'web', tagRole: false });
    assert.deepEqual(warned(stack, 'Partition'), Partition ? [] : ['/Shop/Api']);
    assert.deepEqual(warned(stack, 'does not list'), ['/Shop/Web']);
  }
});

test('the servers may stop deployments by default', () => {
  for (const allowRollback of [undefined, false]) {
    const { stack, cluster } = setUp();
    const { mesh, template } = new ControlPlane(stack, 'Lictor', { cluster, ...servers, allowRollback });
    mesh.add(definition(stack, 'Api'), { name: 'api', rollback: true });
    assert.deepEqual(warned(stack, 'allowRollback'), []);
    const [nested] = resources(Template.fromStack(stack), 'CloudFormation::Stack');
    assert.equal(nested.Parameters.AllowRollback ?? template.getParameter('AllowRollback').default, String(allowRollback ?? true));
  }
});

test("the mesh's rollback and sidecarLogGroup equal the service's own, which override them", () => {
  const synthesize = (shared: Partial<MeshProps>, own: Partial<ServiceOptions>, container?: Partial<ecs.ContainerDefinitionOptions>) => {
    const { stack, cluster, mesh } = setUp(shared);
    const taskDefinition = definition(stack, 'Task', {}, container);
    mesh.add(new ecs.FargateService(stack, 'Web', { cluster, taskDefinition }), { name: 'web', ...own });
    return { template: Template.fromStack(stack).toJSON(), warnings: warned(stack, 'lictor:').sort() };
  };
  const both = { rollback: true, sidecarLogGroup: 'sidecars' };
  const neither = { rollback: false, sidecarLogGroup: 'none' };
  const logs = { sidecarLogGroup: 'sidecars' };
  assert.deepEqual(synthesize(both, { rollback: undefined }), synthesize({}, both));
  assert.deepEqual(synthesize(both, neither), synthesize({}, neither));
  assert.deepEqual(synthesize(both, {}, { portMappings: [] }), synthesize({}, logs, { portMappings: [] }));
  assert.deepEqual(synthesize(both, { port: 0 }), synthesize({}, { ...logs, port: 0 }));
  assert.deepEqual(synthesize(logs, { port: 0, rollback: true }), synthesize(logs, { port: 0 }));
  assert.throws(() => synthesize(both, { drain: false }), /set rollback: false/);
  assert.throws(() => setUp({ sidecarLogGroup: 'arn:aws:logs:us-west-2:123456789012:log-group:a' }), /Shop.Mesh: sidecarLogGroup/);
});

test('a new service logs in by tags, and leaves the servers and the listed services as they are', () => {
  const [before, after] = [false, true].map((added) => {
    const { stack, cluster } = setUp();
    const taskRole = new iam.Role(stack, 'Moved', { assumedBy });
    const shared = { rollback: true, sidecarLogGroup: '/ecs/lictor/tasks' };
    const lictor = new ControlPlane(stack, 'Lictor', { cluster, ...servers, ...shared, roles: { [taskRole.roleArn]: ['web'] } });
    lictor.mesh.add(definition(stack, 'Web', { taskRole }), { name: 'web', tagRole: false, rollback: false });
    if (added) lictor.mesh.add(definition(stack, 'Mail'), { name: 'mail' });
    return Template.fromStack(stack);
  });
  assert.ok(before && after);
  const { Resources } = after.toJSON();
  for (const [id, resource] of Object.entries(before.toJSON().Resources)) assert.deepEqual(Resources[id], resource);
  after.hasResourceProperties('AWS::IAM::Role', { Tags: Match.arrayWith([{ Key: 'consul.hashicorp.com.service-name', Value: 'mail' }]) });
  assert.match(JSON.stringify(Object.entries(Resources).filter(([id]) => id.startsWith('Mail'))), /ROLLBACK.*\/ecs\/lictor\/tasks/);
});

// Template.fromStack throws for a cycle.
test('one role with a generated name can be both task and execution role', () => {
  for (const way of ['tags', 'executionRoles', 'both lists']) {
    const { stack, cluster } = setUp();
    const role = new iam.Role(stack, 'Both', { assumedBy });
    const executionRoles = way === 'tags' ? [] : [role];
    const roles = way === 'both lists' ? { [role.roleArn]: ['web'] } : undefined;
    const { mesh } = new ControlPlane(stack, 'Lictor', { cluster, ...servers, executionRoles, roles });
    const taskDefinition = definition(stack, 'Task', { taskRole: role, executionRole: role });
    mesh.add(new ecs.FargateService(stack, 'Web', { cluster, taskDefinition }), { name: 'web', tagRole: !roles });
    const template = Template.fromStack(stack);
    const policies = [...resources(template, 'IAM::Policy'), ...resources(template, 'IAM::ManagedPolicy')];
    const granted = JSON.stringify(policies.filter((policy) => policy.Roles[0].Ref.startsWith('Both')));
    assert.match(granted, /secretsmanager:GetSecretValue/, way);
    assert.equal(granted.includes('iam:GetRole'), !roles, way);
  }
});

test('ControlPlane warns of a VPC that another account owns', () => {
  const env = { account: '123456789012', region: 'us-west-2' };
  const key = `vpc-provider:account=${env.account}:filter.vpc-id=vpc-1:region=${env.region}:returnAsymmetricSubnets=true`;
  const subnets = [{ subnetId: 'subnet-1', availabilityZone: 'us-west-2a', routeTableId: 'rtb-1' }];
  for (const ownerAccountId of [env.account, '999999999999', undefined]) {
    const found = { vpcId: 'vpc-1', ownerAccountId, availabilityZones: [], subnetGroups: [{ name: 'Private', type: 'Private', subnets }] };
    const stack = new Stack(new App({ context: { [key]: found } }), 'Shop', { env });
    const cluster = new ecs.Cluster(stack, 'Cluster', { vpc: ec2.Vpc.fromLookup(stack, 'Vpc', { vpcId: 'vpc-1' }) });
    void new ControlPlane(stack, 'Lictor', { cluster, ...servers });
    assert.deepEqual(warned(stack, 'lictor:vpcOwner'), ownerAccountId === '999999999999' ? ['/Shop/Lictor'] : []);
  }
});

test('ControlPlane warns of a service in a cluster or VPC that it does not know', () => {
  const { stack, cluster } = setUp();
  const { vpc } = cluster;
  const clusters = {
    Own: cluster,
    Listed: new ecs.Cluster(stack, 'Second', { vpc }),
    Named: new ecs.Cluster(stack, 'Third', { vpc, clusterName: 'third' }),
    Imported: ecs.Cluster.fromClusterAttributes(stack, 'ByName', { vpc, clusterName: cluster.clusterName }),
    Unknown: new ecs.Cluster(stack, 'Fourth', { vpc }),
    Remote: new ecs.Cluster(stack, 'Fifth'),
  };
  const parameters = { SecondCluster: clusters.Listed.clusterArn, ThirdCluster: 'arn:aws:ecs:us-west-2:123456789012:cluster/third' };
  const { mesh } = new ControlPlane(stack, 'Lictor', { ...servers, cluster, parameters });
  for (const [id, other] of Object.entries(clusters)) {
    mesh.add(new ecs.FargateService(stack, id, { cluster: other, taskDefinition: definition(stack, `${id}Task`) }), { name: 'web' });
  }
  const scheduledFargateTaskImageOptions = { image };
  const schedule = Schedule.cron({ minute: '0' });
  const job = new patterns.ScheduledFargateTask(stack, 'Job', { cluster: clusters.Unknown, schedule, scheduledFargateTaskImageOptions });
  mesh.add(job, { name: 'job' });
  assert.deepEqual(warned(stack, 'SecondCluster').sort(), ['/Shop/Job/ScheduledTaskDef', '/Shop/Remote', '/Shop/Unknown']);
  assert.deepEqual(warned(stack, 'cannot reach the servers'), ['/Shop/Remote']);
});

test('Mesh warns of a service in a cluster or VPC that its properties do not name', () => {
  const { stack, cluster, mesh: unchecked } = setUp();
  const { vpc } = cluster;
  const clusters = {
    Own: cluster,
    Named: new ecs.Cluster(stack, 'Second', { vpc, clusterName: 'second' }),
    Imported: ecs.Cluster.fromClusterAttributes(stack, 'Third', { vpc, clusterName: 'third' }),
    Unknown: new ecs.Cluster(stack, 'Fourth', { vpc }),
    Remote: new ecs.Cluster(stack, 'Fifth'),
  };
  const knownClusters = [cluster.clusterArn, 'arn:aws:ecs:us-west-2:123456789012:cluster/second', 'third'];
  const mesh = Mesh.fromExports(stack, 'Exported', { name: 'lictor', consulEcsImage: 'ecs:1', knownClusters, serverVpcId: vpc.vpcId });
  const service = (id: string, other: ecs.ICluster) =>
    new ecs.FargateService(stack, id, { cluster: other, taskDefinition: definition(stack, `${id}Task`) });
  for (const [id, other] of Object.entries(clusters)) mesh.add(service(id, other), { name: 'web' });
  unchecked.add(service('Unchecked', clusters.Remote), { name: 'web' });
  assert.deepEqual(warned(stack, 'cannot register').sort(), ['/Shop/Remote', '/Shop/Unknown']);
  assert.deepEqual(warned(stack, 'cannot reach the servers'), ['/Shop/Remote']);
});

test('ControlPlane requires uniqueAuditLog', () => {
  for (const uniqueAuditLog of [undefined as never, false, true]) {
    const { stack, cluster } = setUp();
    const create = () => new ControlPlane(stack, 'Lictor', { ...servers, cluster, uniqueAuditLog });
    if (uniqueAuditLog === undefined) {
      assert.throws(create, /Shop.Lictor: uniqueAuditLog: required/); // JavaScript has no compiler to report it
      continue;
    }
    create();
    const [nested] = resources(Template.fromStack(stack), 'CloudFormation::Stack');
    assert.equal(nested.Parameters.UniqueAuditLog, uniqueAuditLog ? 'true' : undefined);
  }
});

test('ControlPlane refuses a size that a default makes invalid', () => {
  const create = (parameters: Record<string, string>) => () => {
    const { stack, cluster } = setUp();
    return new ControlPlane(stack, 'Lictor', { ...servers, cluster, parameters });
  };
  assert.throws(create({ Cpu: '1024' }), /no task with Cpu 1024 and Memory 1024/);
  assert.throws(create({ Memory: '8192' }), /no task with Cpu 512 and Memory 8192/);
  assert.doesNotThrow(create({ Memory: '4096' }));
  assert.doesNotThrow(create({ Cpu: '1024', Memory: '8192' }));
});

test('a log that loses the metrics causes a warning', () => {
  const { stack, mesh } = setUp();
  mesh.add(definition(stack, 'Task', {}, { logging: new ecs.GenericLogDriver({ logDriver: 'splunk' }) }), { name: 'web' });
  assert.deepEqual(warned(stack, 'do not reach CloudWatch'), ['/Shop/Task']);
});

test("sidecarLogGroup takes the sidecar's log from Datadog to CloudWatch", () => {
  for (const sidecarLogGroup of [undefined, 'none', '/ecs/lictor/tasks']) {
    const { stack, mesh } = setUp();
    const logging = ecs.LogDrivers.firelens({ options: { Name: 'datadog' } });
    mesh.add(definition(stack, 'Task', {}, { logging }), { name: 'web', sidecarLogGroup });
    const [app, router, sidecar, drain] = containers(stack);
    assert.deepEqual(warned(stack, 'do not reach CloudWatch'), []);
    assert.equal(app.LogConfiguration.LogDriver, 'awsfirelens');
    assert.deepEqual(drain.LogConfiguration, sidecar.LogConfiguration);
    if (!sidecarLogGroup?.startsWith('/')) {
      assert.deepEqual(sidecar.LogConfiguration, (sidecarLogGroup ? app : router).LogConfiguration);
      continue;
    }
    const Options = { 'awslogs-group': sidecarLogGroup, 'awslogs-region': { Ref: 'AWS::Region' }, 'awslogs-stream-prefix': 'lictor/web' };
    assert.deepEqual(sidecar.LogConfiguration, { LogDriver: 'awslogs', Options });
    assert.match(JSON.stringify(resources(Template.fromStack(stack), 'IAM::Policy')), /:log-group:\/ecs\/lictor\/tasks:\*/);
  }
});
