// Every exported name, and the forms of types that jsii does not have.
import { CfnOutput, type Stack, type StackProps } from 'aws-cdk-lib';
import { Schedule } from 'aws-cdk-lib/aws-applicationautoscaling';
import * as ec2 from 'aws-cdk-lib/aws-ec2';
import * as ecs from 'aws-cdk-lib/aws-ecs';
import * as patterns from 'aws-cdk-lib/aws-ecs-patterns';
import { ControlPlane, type ControlPlaneProps, Mesh, type MeshProps, type MeshTarget, type ServiceOptions } from 'lictor-cdk';

const arn = 'arn:aws:iam::123456789012:role';
const image = ecs.ContainerImage.fromRegistry('app');

const people = {
  admins: [`${arn}/Admin`],
  operators: [`${arn}/Operator`],
  viewers: [`${arn}/Viewer`],
  publishedConsulEcs: [`${arn}/Published`],
  namespaceOperators: { [`${arn}/Shop`]: ['shop'] },
  roles: { [`${arn}/Shared`]: ['worker'] },
  controllers: [{ role: 'arn:aws:iam::999999999999:role/c', cluster: 'arn:aws:ecs:eu-west-1:999999999999:cluster/b', partition: 'p' }],
  parameters: { Servers: '5', Partition: 'default' },
} as const satisfies Partial<ControlPlaneProps>;

type AddedSinceRelease =
  | 'rollback' | 'loadBalancerPort' | 'loadBalancerPortName' | 'sidecarLogGroup' | 'harden' | 'agentsWait' | 'startTimeout' | 'meshCpu';

const everything = {
  name: 'api',
  port: 8080,
  ports: ['http:8080', 'grpc:9090'],
  namePorts: [8080, 9090],
  listen: 'loopback',
  outside: 'closed',
  upstreams: ['db:5432'],
  proxy: 'envoy',
  transparent: false,
  apps: ['app'],
  namespace: 'shop',
  partition: 'default',
  drain: true,
  tagRole: true,
  grantExecutionRole: true,
  environment: { CONSUL_ECS_LOG_LEVEL: 'debug' },
} as const satisfies Required<Omit<ServiceOptions, AddedSinceRelease>>;

// Apps merge the library's properties with those of a stack, so the two must not share a name with different types.
interface TeamProps extends StackProps, MeshProps {}

class TeamMesh extends Mesh {
  override add(target: MeshTarget, options: ServiceOptions): void {
    const proxy: 'builtin' | 'envoy' = options.proxy ?? 'builtin';
    const upstreams: readonly string[] = options.upstreams ?? [];
    super.add(target, { ...options, proxy, upstreams, namePorts: [...(options.namePorts ?? []), 7000] });
  }

  protected override *serverWarnings(_definition: ecs.TaskDefinition, options: ServiceOptions): Iterable<[string, string]> {
    yield ['team', `${options.name} is in the team's mesh.`];
  }
}

function definitionOf(target: MeshTarget): ecs.TaskDefinition {
  const runner = 'service' in target ? target.service : target;
  return 'taskDefinition' in runner ? runner.taskDefinition : runner;
}

/** Never called: what the compiler rejected stays an error. */
export function mistakes(mesh: Mesh, task: ecs.TaskDefinition, cluster: ecs.Cluster): void {
  // @ts-expect-error
  mesh.add(task, { name: 'web', proxy: 'nginx' });
  // @ts-expect-error
  mesh.add(task, { name: 'web', listen: 'port:http' });
  // @ts-expect-error
  mesh.add(task, { name: 'web', namePorts: ['80'] });
  // @ts-expect-error
  mesh.add(cluster, { name: 'web' });
}

export function forms(stack: Stack): void {
  const cluster = new ecs.Cluster(stack, 'Cluster');
  const definition = (id: string) => {
    const task = new ecs.FargateTaskDefinition(stack, `${id}Task`);
    task.addContainer('app', { image, command: ['app'], portMappings: [{ containerPort: 8080 }] });
    return task;
  };
  const service = (id: string) => new ecs.FargateService(stack, id, { cluster, taskDefinition: definition(id) });
  const scheduled = (id: string) => new patterns.ScheduledFargateTask(stack, id, {
    cluster,
    schedule: Schedule.expression('rate(1 hour)'),
    scheduledFargateTaskImageOptions: { image },
  });

  const images: Pick<MeshProps, 'consulEcsImage' | 'consulEcsEnvoyImage'> = { consulEcsImage: 'ecs:1', consulEcsEnvoyImage: 'envoy:1' };
  const controllers: readonly NonNullable<ControlPlaneProps['controllers']>[number][] = people.controllers;
  const servers = new ControlPlane(stack, 'Lictor', {
    ...people,
    ...images,
    controllers,
    name: 'prod',
    cluster,
    consulImage: 'consul:1',
    namePorts: Object.freeze([9090]),
    strict: true,
    uniqueAuditLog: false, // the changelog's step for existing servers
    vpcSubnets: { subnetType: ec2.SubnetType.PUBLIC },
  });
  servers.template.getResource('ServerRole').addPropertyOverride('MaxSessionDuration', 7200);
  void new CfnOutput(stack, 'Token', { value: servers.output('ManagementTokenSecret') });
  servers.mesh.add(service('Api'), everything);
  servers.mesh.add({ service: service('Moved') }, { name: 'moved', listen: `port:${8000 + 81}`, outside: 'open' });
  servers.mesh.add(definition('Traced'), { name: 'traced', listen: 'trace' });
  servers.mesh.add(new patterns.QueueProcessingFargateService(stack, 'Queue', { cluster, image }), { name: 'worker', tagRole: false });
  servers.mesh.add(scheduled('Job'), { name: 'job' });
  const { taskDefinition, eventRule } = scheduled('Report');
  servers.mesh.add({ taskDefinition, eventRule }, { name: 'report' });

  const team: TeamProps = {
    ...images,
    name: 'team',
    serverAddr: 'https://server.team.internal:8501',
    serverId: 'team',
    caSecret: 'arn:aws:ssm:us-west-2:123456789012:parameter/ca',
    taskSecurityGroup: servers.mesh.taskSecurityGroup,
  };
  new TeamMesh(stack, 'Team', team).add(definitionOf(service('Own')), { name: 'own' });
  const exported: Parameters<typeof Mesh.fromExports>[2] = team;
  Mesh.fromExports(stack, 'Exported', exported).add(service('Remote'), { name: 'remote' });
}
