import { Annotations, Fn } from 'aws-cdk-lib';
import { BaseService, type CfnService, type CfnTaskDefinition, NetworkMode, TaskDefinition } from 'aws-cdk-lib/aws-ecs';
import type { CfnRule, Rule } from 'aws-cdk-lib/aws-events';
import { Construct } from 'constructs';
import { isDeepStrictEqual } from 'node:util';
import type { Container } from './application';
import { match, type MeshProps, type ServiceOptions, sidecarImage, validateOptions } from './options';
import { grantExecutionRole, tagTaskRole } from './roles';
import { addToRule, addToService } from './security-group';
import { withSidecar } from './sidecar';
import { changed, withPath } from './synthesis';
import { binaryMount } from './trace';

/** A Fargate or EC2 service, a pattern with a service, a scheduled task, or a task definition whose tasks you start yourself. */
export type MeshTarget =
  | BaseService
  | { readonly service: BaseService }
  | { readonly taskDefinition: TaskDefinition; readonly eventRule: Rule }
  | TaskDefinition;

type Exported = 'serverAddr' | 'serverId' | 'caSecret' | 'taskSecurityGroup';

/** A mesh whose servers exist. It creates no resource, and can add services of any stack in the servers' account and region. */
export class Mesh extends Construct {
  /** Returns the mesh of a stack of control-plane.yaml, or of a ControlPlane in another app. */
  static fromExports(scope: Construct, id: string, props: Omit<MeshProps, Exported>): Mesh {
    return new Mesh(scope, id, {
      ...props,
      serverId: props.name,
      serverAddr: Fn.importValue(`${props.name}-address`),
      caSecret: Fn.importValue(`${props.name}-ca-secret`),
      taskSecurityGroup: Fn.importValue(`${props.name}-task-security-group`),
    });
  }

  /** ID of the security group that all tasks share. */
  readonly taskSecurityGroup?: string;

  private readonly added = new Map<TaskDefinition, ServiceOptions>();

  constructor(scope: Construct, id: string, private readonly props: MeshProps) {
    super(scope, id);
    withPath(this, () => {
      match('name', [props.name ?? ''], /^[A-Za-z0-9][\w.-]{0,63}$/, 'the name of the Lictor cluster');
      match('serverAddr', [props.serverAddr ?? ''], /^https?:\/\/[^/\s]+\/?$/, 'a URL without a path, such as https://HOST:8501');
      match('caSecret', [props.caSecret], /^arn:[^:]+:(secretsmanager|ssm):/, 'the ARN of a secret or an SSM parameter');
      match('consulEcsImage', [props.consulEcsImage ?? ''], /^\S+$/, 'the name of an image');
      match('taskSecurityGroup', [props.taskSecurityGroup], /^sg-\w+$/, 'the ID of a security group');
    });
    this.taskSecurityGroup = props.taskSecurityGroup;
  }

  /** Adds the sidecar, the roles' tags and permissions, and the shared security group. Containers may be added before or after. */
  add(target: MeshTarget, options: ServiceOptions): void {
    const runner = 'service' in target ? target.service : target;
    const definition = 'taskDefinition' in runner ? runner.taskDefinition : runner;
    if (!(definition instanceof TaskDefinition)) {
      throw new Error(`${options.name}: add() needs a task definition that this app creates, with the aws-cdk-lib that lictor-cdk loads`);
    }
    const namePorts = options.namePorts ?? (options.transparent ? [] : this.props.namePorts);
    withPath(definition, () => this.addDefinition(definition, { ...options, namePorts }));
    if (runner instanceof BaseService) {
      const service = runner.node.defaultChild as CfnService;
      if (this.taskSecurityGroup) addToService(service, this.taskSecurityGroup);
      for (const [key, value] of scopeTags(options)) {
        service.tags.setTag(key, value);
        if (service.propagateTags !== 'SERVICE') service.propagateTags = 'TASK_DEFINITION';
      }
    } else if ('eventRule' in runner && this.taskSecurityGroup) {
      addToRule(runner.eventRule.node.defaultChild as CfnRule, definition, this.taskSecurityGroup);
    }
  }

  private addDefinition(definition: TaskDefinition, options: ServiceOptions): void {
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
    if (options.transparent && !definition.isEc2Compatible) throw new Error('transparent: Fargate does not grant NET_ADMIN: use namePorts');
    if (options.tagRole ?? true) tagTaskRole(definition.taskRole, this.props, options);
    grantExecutionRole(definition, sidecarImage(this.props, options), this.props.caSecret);
    for (const [key, value] of scopeTags(options)) resource.tags.setTag(key, value);
    if (options.listen === 'trace') definition.addVolume({ name: binaryMount.sourceVolume });

    const warn = (id: string, message: string) => Annotations.of(definition).addWarningV2(`lictor:${id}`, message);
    resource.containerDefinitions = changed(definition, resource.containerDefinitions, (containers?: Container[]) =>
      withSidecar({ containers: containers ?? [], hasMemory: resource.memory !== undefined, warn }, this.props, options),
    );
    this.added.set(definition, options);
  }
}

/** Returns the task tags from which the controller creates a namespace. */
function scopeTags({ partition, namespace }: ServiceOptions): [string, string][] {
  if (!partition && !namespace) return [];
  return [
    ['consul.hashicorp.com/partition', partition ?? 'default'],
    ['consul.hashicorp.com/namespace', namespace ?? 'default'],
  ];
}
