import { Annotations, type CfnResource, NestedStack, Stack, Token } from 'aws-cdk-lib';
import type { SubnetSelection } from 'aws-cdk-lib/aws-ec2';
import type { ICluster, TaskDefinition } from 'aws-cdk-lib/aws-ecs';
import type { IRole, ManagedPolicy } from 'aws-cdk-lib/aws-iam';
import { Topic } from 'aws-cdk-lib/aws-sns';
import { EmailSubscription } from 'aws-cdk-lib/aws-sns-subscriptions';
import { CfnInclude } from 'aws-cdk-lib/cloudformation-include';
import { Construct } from 'constructs';
import { join } from 'node:path';
import { addCallAs } from './call-as';
import type { List } from './list';
import { Mesh } from './mesh';
import { match, type MeshProps, type ServiceOptions, type SharedProps } from './options';
import { placeWarnings, warnOfVpcOwner } from './place';
import { createSharedPolicy, isSameRole } from './roles';
import { suppressInTemplate, suppressInTopic } from './server-findings';
import { withPath } from './synthesis';

/** A controller in another account. */
export interface Controller {
  /** ARN of its task role. */
  readonly role: string;
  /** ARN of its ECS cluster. */
  readonly cluster: string;
  /** Its admin partition. */
  readonly partition?: string;
}

/** Settings of the servers. */
export interface ControlPlaneProps extends SharedProps {
  /** Name of the Lictor cluster, unique in the account. It cannot change later. @default 'lictor' */
  readonly name?: string;
  /** The ECS cluster in which the servers run. It cannot change later. */
  readonly cluster: ICluster;
  /** The consul image of a Lictor release. */
  readonly consulImage: string;
  /** ARNs of the IAM roles and users that may do everything. CloudFormation does not know who deploys, so name at least one. */
  readonly admins: List<string>;
  /** ARNs of those that may change intentions, routes and names, and revoke. */
  readonly operators?: List<string>;
  /** Operators of some namespaces only: for each ARN its namespaces, as `[partition/]namespace`. */
  readonly namespaceOperators?: Readonly<Record<string, List<string>>>;
  /** ARNs of those that may see services, traffic and configuration. */
  readonly viewers?: List<string>;
  /** Who may call services with `lictor run`: for each ARN the names that it calls as, `[[partition/]namespace/]name`. */
  readonly callAs?: Readonly<Record<string, List<string>>>;
  /** Controllers in other accounts. */
  readonly controllers?: List<Controller>;
  /** Whether logins of tasks are bound and work once, and their tokens expire. @default a new cluster is strict, an existing one stays */
  readonly strict?: boolean;
  /** ARNs of the task roles that run the published consul-ecs. They get the weaker login that it needs. */
  readonly publishedConsulEcs?: List<string>;
  /** Whether the servers may stop deployments, so that ECS rolls back a revision that the mesh has withdrawn. @default true */
  readonly allowRollback?: boolean;
  /** E-mail addresses that the alarms notify, beside the parameter AlarmActions. Each has to confirm the message that AWS sends to it. */
  readonly alarmEmails?: List<string>;
  /**
   * Whether the name of the audit log's group ends in the stack's ID. Set true for new servers, and false for existing ones that lack it.
   *
   * That group outlives the stack, so with a fixed name it can block the next deployment after a first one has failed. A change starts
   * a new group, and keeps the old one. The CDK cannot tell a new stack from an old one, so there is no default.
   */
  readonly uniqueAuditLog: boolean;
  /** Whether the audit log records accepted status reports. Denied and failed ones are always recorded. @default false */
  readonly auditReports?: boolean;
  /** Execution roles that services share. They get one managed policy for all sidecars, in place of an inline policy from each stack. */
  readonly executionRoles?: List<IRole>;
  /** Subnets of the servers. In public subnets they get public addresses. @default the private subnets of the cluster's VPC */
  readonly vpcSubnets?: SubnetSelection;
  /** Task roles that log in without tags: for each ARN its services, as `service[.namespace]`. */
  readonly roles?: Readonly<Record<string, List<string>>>;
  /** Other parameters of control-plane.yaml, such as `{ Servers: '5' }`. */
  readonly parameters?: Readonly<Record<string, string>>;
}

class ControlPlaneMesh extends Mesh {
  private readonly executionPolicy?: ManagedPolicy;

  constructor(scope: Construct, private readonly servers: ControlPlaneProps, props: MeshProps) {
    super(scope, 'Mesh', props);
    this.hasTaskLogGroup = true;
    if (servers.executionRoles?.length) this.executionPolicy = createSharedPolicy(scope, props, servers.executionRoles);
  }

  protected override sharedPolicyOf(role: IRole): ManagedPolicy | undefined {
    return this.servers.executionRoles?.some((listed) => isSameRole(listed, role)) ? this.executionPolicy : undefined;
  }

  protected override clusterWarnings(cluster: ICluster): Iterable<[string, string]> {
    const { parameters, controllers = [] } = this.servers;
    const listed = [parameters?.SecondCluster, parameters?.ThirdCluster, ...controllers.map((controller) => controller.cluster)];
    return placeWarnings(cluster, this.servers.cluster, listed.flatMap((arn) => arn ?? []));
  }

  protected override *serverWarnings(definition: TaskDefinition, options: ServiceOptions): Iterable<[string, string]> {
    const { name, namespace = 'default', partition = 'default' } = options;
    const { roles = {}, parameters } = this.servers;
    if ((namespace !== 'default' || partition !== 'default') && !parameters?.Partition) {
      yield ['partition', `For a namespace or partition, ControlPlane needs parameters: { Partition: '${partition}' }.`];
    }
    const arn = definition.taskRole.roleArn;
    // An ARN that is known only at deployment may be any of the list.
    const listed = roles[arn] ?? Object.entries(roles).flatMap(([key, services]) => (Token.isUnresolved(key + arn) ? services : []));
    const service = namespace === 'default' ? name : `${name}.${namespace}`;
    if (options.tagRole === false && !listed.some((entry) => entry.replace(/\.default$/, '') === service)) {
      yield ['roles', `ControlPlane does not list the task role for ${service}. Add it to roles, unless you tag or list it elsewhere.`];
    }
  }
}

/** Throws for a size that Fargate lacks because of a default. The template's rule would report it only during the deployment. */
function validateSize({ Cpu = '512', Memory = '1024' }: Readonly<Record<string, string>> = {}): void {
  if ((Number(Cpu) > 512 && Memory === '1024') || (Cpu === '512' && Number(Memory) > 4096)) {
    throw new Error(`parameters: Fargate has no task with Cpu ${Cpu} and Memory ${Memory}: set both, such as to 1024 and 2048`);
  }
}

/** The servers, as a nested stack of control-plane.yaml. */
export class ControlPlane extends Construct {
  /** The mesh of these servers. Its services are deployed after the servers are healthy. */
  readonly mesh: Mesh;
  /** The template, for changes to its resources. */
  readonly template: CfnInclude;

  private readonly resource: CfnResource;

  constructor(scope: Construct, id: string, props: ControlPlaneProps) {
    super(scope, id);
    const name = props.name ?? 'lictor';
    const subnets = props.cluster.vpc.selectSubnets(props.vpcSubnets);
    if (!subnets.isPendingLookup && new Set(subnets.availabilityZones).size < 3) {
      const message = 'The subnets span fewer than three availability zones. The loss of one can stop a majority of the servers.';
      Annotations.of(this).addWarningV2('lictor:zones', message);
    }
    warnOfVpcOwner(this, props.cluster);
    const derived = {
      Name: name,
      Cluster: props.cluster.clusterArn,
      Vpc: props.cluster.vpc.vpcId,
      Subnets: subnets.subnetIds.join(','),
      AssignPublicIp: String(subnets.hasPublic),
      ConsulImage: props.consulImage,
      ConsulEcsImage: props.consulEcsImage,
      ConsulEcsEnvoyImage: props.consulEcsEnvoyImage ?? '',
      Roles: JSON.stringify(props.roles ?? {}),
      Admins: (props.admins ?? []).join(','),
      Operators: (props.operators ?? []).join(','),
      NamespaceOperators: JSON.stringify(props.namespaceOperators ?? {}),
      Viewers: (props.viewers ?? []).join(','),
      Controllers: JSON.stringify(props.controllers ?? [], ['role', 'cluster', 'partition']),
      Strict: String(props.strict ?? ''),
      PublishedConsulEcs: (props.publishedConsulEcs ?? []).join(','),
      ...(props.allowRollback === undefined ? {} : { AllowRollback: String(props.allowRollback) }),
      ...(props.auditReports === undefined ? {} : { AuditReports: String(props.auditReports) }),
      ...(props.uniqueAuditLog ? { UniqueAuditLog: 'true' } : {}),
      ...(props.permissionsBoundaryArn ? { PermissionsBoundary: props.permissionsBoundaryArn } : {}),
    };
    const parameters = { ...derived, ...props.parameters, ...this.notifyByEmail(props) };
    const stack = new NestedStack(this, 'Servers', { parameters });
    this.template = new CfnInclude(stack, 'Template', { templateFile: join(__dirname, 'control-plane.yaml') });
    if (props.suppressFindings) suppressInTemplate(this.template, parameters);
    this.resource = stack.nestedStackResource as CfnResource;
    this.resource.node.addDependency(subnets.internetConnectivityEstablished);
    withPath(this, () => {
      if (typeof props.uniqueAuditLog !== 'boolean') {
        throw new Error('uniqueAuditLog: required: set true for new servers, or false to keep the audit log of existing ones');
      }
      const repeated = Object.keys(props.parameters ?? {}).find((key) => key in derived);
      if (repeated) throw new Error(`parameters: ${repeated} follows from the construct's other properties: set it there`);
      match('alarmEmails', props.alarmEmails ?? [], /^[^@ ,]+@[^@ ,]+$/, 'one e-mail address');
      const services = Object.values(props.roles ?? {}).flat();
      match('roles', services, /^([a-z]+-gateway:)?[a-z0-9_-]+(\.[a-z0-9-]+)?$/, 'service[.namespace], in lower case');
      const long = Object.entries(derived).find(([, value]) => value?.length > 4096);
      if (long) throw new Error(`${long[0]}: a parameter has at most 4,096 bytes: list more in the file of lictor setup`);
      validateSize(props.parameters);
      addCallAs(this.template, props.callAs ?? {});
      for (const [key, value] of Object.entries(parameters)) {
        const { allowedPattern, allowedValues, constraintDescription, type } = this.template.getParameter(key);
        const pattern = allowedPattern ?? allowedValues?.join('|');
        const values = type === 'CommaDelimitedList' ? value.split(',') : [value];
        if (pattern) match(key, values, new RegExp(`^(?:${pattern})$`), constraintDescription?.replace('must be ', '') ?? pattern);
      }
    });
    const outputs = {
      serverId: this.output('ServerId'),
      serverAddr: this.output('Address'),
      caSecret: this.output('CaSecret'),
      taskSecurityGroup: this.output('TaskSecurityGroup'),
    };
    // CDK would drop these exports with the last service, and CloudFormation refuses that while a deployed stack imports them.
    let root = Stack.of(this);
    while (root.nestedStackParent) root = root.nestedStackParent;
    for (const value of Object.values(outputs)) root.exportValue(value);
    this.mesh = new ControlPlaneMesh(this, props, {
      name,
      ...outputs,
      consulEcsImage: props.consulEcsImage,
      consulEcsEnvoyImage: props.consulEcsEnvoyImage,
      servicesFile: props.servicesFile,
      namePorts: props.namePorts,
      rollback: props.rollback,
      sidecarLogGroup: props.sidecarLogGroup,
      permissionsBoundaryArn: props.permissionsBoundaryArn ?? props.parameters?.PermissionsBoundary,
      suppressFindings: props.suppressFindings,
    });
  }

  /** Returns an output of the template, such as ManagementTokenSecret. */
  output(name: string): string {
    this.template.getOutput(name); // throws for an unknown name
    return this.resource.getAtt(`Outputs.${name}`).toString();
  }

  /** Creates the topic for alarmEmails, and returns the parameters that it changes. */
  private notifyByEmail({ alarmEmails = [], parameters, suppressFindings }: ControlPlaneProps): Record<string, string> {
    if (alarmEmails.length === 0) return {};
    const topic = new Topic(this, 'Alarms'); // its default policy lets the alarms of the account publish
    if (suppressFindings) suppressInTopic(topic);
    for (const address of new Set(alarmEmails)) topic.addSubscription(new EmailSubscription(address));
    return { AlarmActions: [parameters?.AlarmActions, topic.topicArn].filter(Boolean).join(',') };
  }
}
