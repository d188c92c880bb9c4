// The same app as shop.py. It passes every property that the library has.
import { App, CfnOutput, Stack, Tags } from 'aws-cdk-lib';
import { Schedule } from 'aws-cdk-lib/aws-applicationautoscaling';
import * as ec2 from 'aws-cdk-lib/aws-ec2';
import * as ecs from 'aws-cdk-lib/aws-ecs';
import * as patterns from 'aws-cdk-lib/aws-ecs-patterns';
import * as iam from 'aws-cdk-lib/aws-iam';
import { ControlPlane, Mesh } from 'lictor-cdk';

const arn = 'arn:aws:iam::123456789012';
const registry = '123456789012.dkr.ecr.us-west-2.amazonaws.com';
const env = { account: '123456789012', region: 'us-west-2' };
const app = new App();
const image = ecs.ContainerImage.fromRegistry('app:1');

function definition(stack: Stack, id: string, taskRole?: iam.IRole): ecs.FargateTaskDefinition {
  const task = new ecs.FargateTaskDefinition(stack, id, { taskRole });
  task.addContainer('app', { image, portMappings: [{ containerPort: 8080 }] });
  return task;
}

const base = new Stack(app, 'Base', { env });
const vpc = new ec2.Vpc(base, 'Vpc', { natGateways: 1 });
const cluster = new ecs.Cluster(base, 'Cluster', { vpc });
cluster.addCapacity('Hosts', { instanceType: new ec2.InstanceType('m5.large') });
const listed = new iam.Role(base, 'Listed', { assumedBy: new iam.ServicePrincipal('ecs-tasks.amazonaws.com') });
const servers = new ControlPlane(base, 'Lictor', {
  name: 'prod',
  cluster,
  consulImage: `${registry}/consul:1`,
  consulEcsImage: `${registry}/consul-ecs:1`,
  consulEcsEnvoyImage: `${registry}/envoy:1`,
  namePorts: [9090],
  permissionsBoundaryArn: `${arn}:policy/Boundary`,
  admins: [`${arn}:role/Admin`],
  operators: [`${arn}:role/Operator`],
  namespaceOperators: { [`${arn}:role/Shop`]: ['shop'] },
  viewers: [`${arn}:role/Viewer`],
  callAs: { [`${arn}:role/Developer`]: ['developers'] },
  controllers: [{ role: 'arn:aws:iam::999999999999:role/c', cluster: 'arn:aws:ecs:eu-west-1:999999999999:cluster/b', partition: 'p' }],
  strict: true,
  allowRollback: false,
  uniqueAuditLog: true,
  auditReports: false,
  suppressFindings: true,
  executionRoles: [iam.Role.fromRoleName(base, 'Execution', 'execution')],
  publishedConsulEcs: [`${arn}:role/Published`],
  vpcSubnets: { subnetType: ec2.SubnetType.PUBLIC },
  roles: { [listed.roleArn]: ['worker'], [`${arn}:role/Edge`]: ['api-gateway:edge'] },
  parameters: { Servers: '5', Partition: 'default' },
});
Tags.of(servers.template.getResource('ServerRole')).add('team', 'platform');
void new CfnOutput(base, 'Token', { value: servers.output('ManagementTokenSecret') });
const { mesh } = servers;

const shop = new Stack(app, 'Shop', { env });
const web = new patterns.ApplicationLoadBalancedFargateService(shop, 'Web', { cluster, taskImageOptions: { image } });
mesh.add(web, {
  name: 'web',
  rollback: true,
  loadBalancerPort: 20080,
  loadBalancerPortName: 'sidecar',
  upstreams: ['cache:6379'],
  environment: { CONSUL_ECS_LOG_LEVEL: 'debug' },
});

const api = new ecs.FargateService(shop, 'Api', { cluster, taskDefinition: definition(shop, 'ApiTask') });
mesh.add(api, {
  name: 'api',
  port: 8080,
  ports: ['http:8080', 'grpc:9090'],
  namePorts: [8080, 9090],
  listen: 'loopback',
  outside: 'closed',
  proxy: 'envoy',
  apps: ['app'],
  namespace: 'shop',
  partition: 'default',
  drain: false,
});
const db = new ec2.SecurityGroup(shop, 'Db', { vpc });
db.connections.allowFrom(api, ec2.Port.tcp(5432));

const worker = new ecs.FargateService(shop, 'Worker', { cluster, taskDefinition: definition(shop, 'WorkerTask', listed) });
mesh.add({ service: worker }, {
  name: 'worker',
  tagRole: false,
  grantExecutionRole: false,
  sidecarLogGroup: 'none',
  harden: false,
  agentsWait: false,
  startTimeout: 0,
});

const schedule = Schedule.expression('rate(1 hour)');
const job = new patterns.ScheduledFargateTask(shop, 'Job', { cluster, schedule, scheduledFargateTaskImageOptions: { image } });
mesh.add(job, { name: 'job', port: 0 });
const report = new patterns.ScheduledFargateTask(shop, 'Report', { cluster, schedule, scheduledFargateTaskImageOptions: { image } });
mesh.add({ taskDefinition: report.taskDefinition, eventRule: report.eventRule }, { name: 'report' });

const other = new Stack(app, 'Other', { env });
const hosted = new ecs.Ec2TaskDefinition(other, 'Hosted', { networkMode: ecs.NetworkMode.AWS_VPC });
const exported = Mesh.fromExports(other, 'Exported', { name: 'prod', consulEcsImage: `${registry}/consul-ecs:1` });
exported.add(hosted, { name: 'hosted', transparent: true });
hosted.addContainer('app', { image, memoryLimitMiB: 128 });
const existing = new Mesh(other, 'Existing', {
  name: 'test',
  serverAddr: 'https://server.test.internal:8501',
  serverId: 'test',
  caSecret: 'arn:aws:ssm:us-west-2:123456789012:parameter/ca',
  consulEcsImage: 'consul-ecs:1',
  taskSecurityGroup: 'sg-0123456789abcdef0',
  knownClusters: [cluster.clusterArn],
  serverVpcId: vpc.vpcId,
  rollback: true,
  sidecarLogGroup: '/ecs/test/tasks',
});
existing.add(definition(other, 'Batch'), { name: 'batch' });
void new CfnOutput(other, 'Group', { value: existing.taskSecurityGroup ?? '' });

app.synth();
