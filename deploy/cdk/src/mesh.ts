import { Annotations, Aspects, Fn, Stack, Stage } from 'aws-cdk-lib';
import { BaseService, type CfnService, type CfnTaskDefinition, type ICluster, NetworkMode, TaskDefinition } from 'aws-cdk-lib/aws-ecs';
import type { CfnRule } from 'aws-cdk-lib/aws-events';
import type { IRole, ManagedPolicy } from 'aws-cdk-lib/aws-iam';
import { Construct } from 'constructs';
import { isDeepStrictEqual } from 'node:util';
import { applications, type Container } from './application';
import { admitLoadBalancers, redirectTargets, type Target, targetsToAdmit } from './load-balancer';
import { type ExportedMeshProps, match, type MeshProps, type ServiceOptions, validateLogGroup, validateOptions } from './options';
import { hasDefaultMinimum, keepOldTasks } from './old-tasks';
import { declaredPlaceWarnings } from './place';
import { configuredPort, servicePort } from './ports';
import { grantExecutionRole, grantTaskLogGroup, tagTaskRole, taskLogGroup, useSharedPolicy } from './roles';
import { rollsBack } from './rollback';
import { addToRule, addToService, warnOfSharedRules } from './security-group';
import { ServicesFile } from './services-file';
import { withSidecar } from './sidecar';
import { suppressVariables } from './suppressions';
import { changed, withPath } from './synthesis';
import type { MeshTarget } from './target';
import { binaryMount } from './trace';

/** A mesh whose servers exist. It can add services of any stack in the servers' account and region. */
export class Mesh extends Construct {
  /** Returns the mesh of a stack of control-plane.yaml, or of a ControlPlane in another app. */
  static fromExports(scope: Construct, id: string, props: ExportedMeshProps): Mesh {
    const mesh = new Mesh(scope, id, {
      ...props,
      serverId: Fn.importValue(`${props.name}-server-id`),
      serverAddr: Fn.importValue(`${props.name}-address`),
      caSecret: Fn.importValue(`${props.name}-ca-secret`),
      taskSecurityGroup: Fn.importValue(`${props.name}-task-security-group`),
    });
    mesh.hasTaskLogGroup = true;
    return mesh;
  }

  /** ID of the security group that all tasks share. */
  readonly taskSecurityGroup?: string;

  /**
   * Whether the log group /ecs/NAME/tasks is known to exist in this stack's account and region, as with the servers of the template.
   *
   * @jsii ignore
   */
  protected hasTaskLogGroup = false;

  private readonly file?: ServicesFile;
  private readonly added = new Map<TaskDefinition, ServiceOptions>();
  /** The containers of each definition, without the mesh's. */
  private readonly ownContainers = new Map<TaskDefinition, CfnTaskDefinition['containerDefinitions']>();
  /** The load balancers of each service, before loadBalancerPort changes them. */
  private readonly services = new Map<BaseService, CfnService['loadBalancers']>();
  /** The services for which the app has set no minHealthyPercent. */
  private readonly defaultMinimums = new Set<BaseService>();

  constructor(scope: Construct, id: string, private readonly props: MeshProps) {
    super(scope, id);
    withPath(this, () => {
      match('name', [props.name ?? ''], /^[A-Za-z0-9][\w.-]{0,63}$/, 'the name of the Lictor cluster');
      match('serverAddr', [props.serverAddr ?? ''], /^https?:\/\/[^/\s]+\/?$/, 'a URL without a path, such as https://HOST:8501');
      match('caSecret', [props.caSecret], /^arn:[^:]+:(secretsmanager|ssm):/, 'the ARN of a secret or an SSM parameter');
      match('consulEcsImage', [props.consulEcsImage ?? ''], /^\S+$/, 'the name of an image');
      match('taskSecurityGroup', [props.taskSecurityGroup], /^sg-\w+$/, 'the ID of a security group');
      match('permissionsBoundaryArn', [props.permissionsBoundaryArn], /^(arn:[^:]+:iam::\w+:policy\/\S+)?$/, 'the ARN of an IAM policy');
      validateLogGroup(props.sidecarLogGroup);
    });
    this.taskSecurityGroup = props.taskSecurityGroup;
    this.file = withPath(this, () => (props.servicesFile === undefined ? undefined : new ServicesFile(props.servicesFile)));
  }

  /** Adds the sidecar, the roles' tags and permissions, and the shared security group. Containers may be added before or after. */
  add(target: MeshTarget, options: ServiceOptions): void {
    const runner = 'service' in target ? target.service : target;
    const definition = 'taskDefinition' in runner ? runner.taskDefinition : runner;
    if (!(definition instanceof TaskDefinition)) {
      throw new Error(`${options.name}: add() needs a task definition that this app creates, with the aws-cdk-lib that lictor-cdk loads`);
    }
    const described = withPath(definition, () => this.file?.defaultsOf(options.name));
    const namePorts = options.namePorts ?? (options.transparent ? [] : (described ?? this.props).namePorts);
    const fromFile = { rollback: described?.rollback ?? false, portsFile: options.namePorts ? undefined : this.file?.path };
    const sidecarLogGroup = options.sidecarLogGroup ?? this.props.sidecarLogGroup;
    withPath(definition, () => this.addDefinition(definition, { ...options, namePorts, sidecarLogGroup }, fromFile));
    if (runner instanceof BaseService) {
      this.addService(runner, options);
    } else if ('eventRule' in runner && this.taskSecurityGroup) {
      addToRule(runner.eventRule.node.defaultChild as CfnRule, definition, this.taskSecurityGroup);
      if ('cluster' in runner) this.warnOfCluster(definition, runner.cluster as ICluster); // a scheduled pattern
    }
  }

  /**
   * Returns warnings, by ID, about settings that the servers lack for a service. Only a ControlPlane knows them.
   *
   * @jsii ignore
   */
  protected serverWarnings?(definition: TaskDefinition, options: ServiceOptions): Iterable<[string, string]>;

  /**
   * Returns warnings, by ID, about an ECS cluster whose tasks the servers cannot serve. A ControlPlane needs no properties for them.
   *
   * @jsii ignore
   */
  protected clusterWarnings?(cluster: ICluster): Iterable<[string, string]>;

  /**
   * Returns the policy that an execution role has for all its services. Only a ControlPlane creates one.
   *
   * @jsii ignore
   */
  protected sharedPolicyOf?(role: IRole): ManagedPolicy | undefined;

  /**
   * Grants the execution role what the sidecar needs, and returns the sidecar's log group.
   *
   * A task does not start unless it can write its log. So the servers' group is the default only if a policy of this library allows it.
   */
  private grantSidecar(definition: TaskDefinition, options: ServiceOptions): string | undefined {
    if (options.grantExecutionRole === false) return options.sidecarLogGroup;
    const stack = Stack.of(this);
    const wantsDefault = !options.sidecarLogGroup && this.hasTaskLogGroup && definition.stack.environment === stack.environment;

    const shared = definition.executionRole && this.sharedPolicyOf?.(definition.executionRole);
    if (shared) {
      useSharedPolicy(definition, shared, this.props, options);
      const isDeployed = shared.node.defaultChild !== undefined; // not with Role.customizeRoles
      return wantsDefault && isDeployed ? taskLogGroup(this.props) : options.sidecarLogGroup;
    }

    const policy = grantExecutionRole(definition, stack, this.props, options);
    if (!policy || !wantsDefault) return options.sidecarLogGroup;
    grantTaskLogGroup(policy, this.props);
    return taskLogGroup(this.props);
  }

  private warnOfCluster(scope: Construct, cluster: ICluster): void {
    const warnings = this.clusterWarnings?.(cluster) ?? declaredPlaceWarnings(cluster, this.props);
    for (const [id, message] of warnings) Annotations.of(scope).addWarningV2(`lictor:${id}`, message);
  }

  private addService(service: BaseService, options: ServiceOptions): void {
    if (this.services.has(service)) return;
    const resource = resourceOf(service);
    this.services.set(service, resource.loadBalancers);
    if (hasDefaultMinimum(service)) this.defaultMinimums.add(service);
    this.warnOfCluster(service, service.cluster);
    if (options.loadBalancerPort) {
      const containers = this.ownContainers.get(service.taskDefinition);
      const apps = () => applications(service.taskDefinition.stack.resolve(containers) ?? [], options.apps);
      redirectTargets(resource, options.loadBalancerPort, () => servicePort(apps(), options), options.loadBalancerPortName);
    }
    if (this.taskSecurityGroup) addToService(resource, this.taskSecurityGroup);
    for (const [key, value] of scopeTags(options)) {
      resource.tags.setTag(key, value);
      if (resource.propagateTags !== 'SERVICE') resource.propagateTags = 'TASK_DEFINITION';
    }
  }

  /** Adds the rules and warnings that depend on what the app has added after add(). */
  private completeService(service: BaseService, options: ServiceOptions): void {
    if (this.taskSecurityGroup) warnOfSharedRules(service, this.taskSecurityGroup);
    const port = options.loadBalancerPort;
    if (!port) return;
    const targets = targetsToAdmit(this.targetsOf(service), port, configuredPort(options));
    if (targets.length > 0) admitLoadBalancers(service, targets, port);
  }

  private targetsOf(service: BaseService): Target[] {
    return service.stack.resolve(this.services.get(service)) ?? [];
  }

  private servicesOf(definition: TaskDefinition): BaseService[] {
    return [...this.services.keys()].filter((service) => service.taskDefinition === definition);
  }

  private balancedPorts(definition: TaskDefinition): (number | undefined)[] {
    return this.servicesOf(definition)
      .flatMap((service) => this.targetsOf(service))
      .map((balancer) => balancer.containerPort);
  }

  private addDefinition(definition: TaskDefinition, options: ServiceOptions, fromFile: { rollback: boolean; portsFile?: string }): void {
    if (this.added.has(definition)) {
      if (isDeepStrictEqual(this.added.get(definition), options)) return;
      throw new Error('the task definition is already in the mesh with other options: give each service its own');
    }
    validateOptions(options);
    const resource = definition.node.defaultChild as CfnTaskDefinition;
    if (definition.networkMode !== NetworkMode.AWS_VPC) {
      throw new Error(`networkMode is ${definition.networkMode}: the sidecar needs NetworkMode.AWS_VPC`);
    }
    if (JSON.stringify(definition.stack.resolve(resource.runtimePlatform ?? {})).includes('WINDOWS')) {
      throw new Error('runtimePlatform: the sidecar runs only on Linux');
    }
    if (definition.stack.resolve(resource.proxyConfiguration)) {
      throw new Error('proxyConfiguration: the task is in App Mesh: remove this property and its Envoy container');
    }
    if (options.transparent && !definition.isEc2Compatible) throw new Error('transparent: Fargate does not grant NET_ADMIN: use namePorts');
    if (options.tagRole ?? true) tagTaskRole(definition.taskRole, this.props, options);
    const sidecarLogGroup = this.grantSidecar(definition, options);
    for (const [key, value] of scopeTags(options)) resource.tags.setTag(key, value);
    if (options.listen === 'trace') definition.addVolume({ name: binaryMount.sourceVolume });

    const warn = (id: string, message: string) => Annotations.of(definition).addWarningV2(`lictor:${id}`, message);
    for (const [id, message] of this.serverWarnings?.(definition, options) ?? []) warn(id, message);
    this.ownContainers.set(definition, resource.containerDefinitions);
    resource.containerDefinitions = changed(definition, resource.containerDefinitions, (containers: Container[] = []) => {
      const { region } = definition.stack;
      const size = { cpu: resource.cpu, hasMemory: resource.memory !== undefined };
      const task = { containers, ...size, balancedPorts: this.balancedPorts(definition), region, warn, portsFile: fromFile.portsFile };
      const rollback = rollsBack(containers, this.props, options, fromFile.rollback);
      if (rollback) this.servicesOf(definition).forEach((service) => keepOldTasks(service, this.defaultMinimums.has(service)));
      return withSidecar(task, this.props, { ...options, sidecarLogGroup, rollback });
    });
    const hasAppVariables = Object.keys(options.environment ?? {}).length > 0;
    if (this.props.suppressFindings && !hasAppVariables) suppressVariables(definition, this.ownContainers.get(definition));
    // Every service of the definition runs the sidecar. With an external deployment controller, its task sets have the network.
    Aspects.of(Stage.of(definition) ?? definition.stack).add({
      visit: (c) => {
        if (!(c instanceof BaseService) || c.taskDefinition !== definition || !resourceOf(c).networkConfiguration) return;
        this.addService(c, options);
        this.completeService(c, options);
      },
    });
    this.added.set(definition, options);
  }
}

function resourceOf(service: BaseService): CfnService {
  return service.node.defaultChild as CfnService;
}

/** Returns the task tags from which the controller creates a namespace. */
function scopeTags({ partition, namespace }: ServiceOptions): [string, string][] {
  if (!partition && !namespace) return [];
  return [
    ['consul.hashicorp.com/partition', partition ?? 'default'],
    ['consul.hashicorp.com/namespace', namespace ?? 'default'],
  ];
}
