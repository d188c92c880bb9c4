// With loadBalancerPort, a service registers its tasks at the sidecar's port. The target group and the rules for the application's port
// stay as they are: old tasks drain at that port, and a rollback returns to it.
import { Annotations, Token } from 'aws-cdk-lib';
import { CfnSecurityGroup, CfnSecurityGroupEgress, CfnSecurityGroupIngress } from 'aws-cdk-lib/aws-ec2';
import type { BaseService, CfnService } from 'aws-cdk-lib/aws-ecs';
import { NetworkTargetGroup } from 'aws-cdk-lib/aws-elasticloadbalancingv2';
import type { Construct } from 'constructs';
import { isDeepStrictEqual } from 'node:util';
import { changed } from './synthesis';

/** An entry of a service's load balancers. */
export type Target = CfnService.LoadBalancerProperty;

/** The description of the rules that CDK adds for the targets of an Application Load Balancer. */
const targetRule = 'Load balancer to target';

type Rule = CfnSecurityGroupIngress | CfnSecurityGroupEgress;

/** Makes the targets at the service's port lead to the sidecar's. servicePort is called at synthesis. */
export function redirectTargets(service: CfnService, port: number, servicePort: () => number, portName?: string): void {
  const warn = (message: string) => Annotations.of(service).addWarningV2('lictor:loadBalancerTarget', message);
  service.loadBalancers = changed(service, service.loadBalancers, (targets?: Target[]) => {
    const own = servicePort();
    const isOwn = (target: Target) => isDeepStrictEqual(target.containerPort, service.stack.resolve(own));
    if (own === port) return targets;
    if (portName && !targets?.some(isOwn)) {
      warn(`Select the port name ${portName} for VPC Lattice or ECS Service Gateway, and admit their calls at port ${port}.`);
      return targets;
    }

    // UpdateService rejects a change of the load balancers of these services.
    const controller = service.stack.resolve(service.deploymentController)?.type ?? 'ECS';
    if (controller !== 'ECS') {
      warn(`With the controller ${controller}, name the container consul-ecs-sidecar and port ${port} in the AppSpec or task set.`);
      return targets;
    }
    if (!targets?.some(isOwn)) warn(`loadBalancerPort measures nothing, since no load balancer calls this service at port ${own}.`);
    return targets?.map((target) => (isOwn(target) ? { ...target, containerName: 'consul-ecs-sidecar', containerPort: port } : target));
  });
}

/** Admits the load balancers of a service's targets at the sidecar's port, before the service starts tasks with it. */
export function admitLoadBalancers(service: BaseService, targets: Target[], port: number): void {
  const warn = (id: string, message: string) => Annotations.of(service).addWarningV2(`lictor:${id}`, message);
  const hasTarget = (rule: Rule) => targets.some((target) => isDeepStrictEqual(target.containerPort, rule.stack.resolve(rule.fromPort)));
  const originals = rulesTo(service).filter((rule) => rule.description === targetRule && hasTarget(rule));

  const isManaged = originals.some((rule) => rule instanceof CfnSecurityGroupIngress) && !hasNetworkTarget(service, targets);
  if (!isManaged && !admitsPort(service, port)) {
    warn('loadBalancerRule', `CDK does not manage the rules for a load balancer of this service: admit it at port ${port} first.`);
  }

  for (const original of originals) {
    const existing = rulesTo(service).find((other) => other.fromPort === port && connectsSameGroups(other, original));
    const rule = existing ?? copyRule(original, port);
    if (rule.stack === service.stack) {
      service.node.defaultChild?.node.addDependency(rule);
    } else {
      const remedy = `When you remove or change loadBalancerPort, first deploy ${service.stack.node.path} with --exclusively.`;
      warn('loadBalancerStack', `The rule for port ${port} is in ${rule.stack.node.path}, and has to outlast the old tasks. ${remedy}`);
    }
  }
}

/** Returns the targets at the service's port, or all if that is known only from the containers, which then map one port. */
export function targetsToAdmit(targets: Target[], port: number, servicePort?: number): Target[] {
  const isKnown = servicePort !== undefined && !Token.isUnresolved(servicePort);
  return targets.filter((target) => target.containerPort !== port && (!isKnown || target.containerPort === servicePort));
}

/** Returns the app's rules for traffic to a service's groups, without those that are part of a group's resource. */
function rulesTo(service: BaseService): Rule[] {
  const groups = service.connections.securityGroups.map((group) => group.securityGroupId);
  const rules = service.node.root.node.findAll().filter(isRule);
  return rules.filter((rule) => groups.includes(endsOf(rule).destination ?? ''));
}

/** Reports whether a rule admits anybody at a port of a service. */
function admitsPort(service: BaseService, port: number): boolean {
  const inline = service.connections.securityGroups
    .map((group) => group.node.defaultChild)
    .filter((resource) => resource instanceof CfnSecurityGroup)
    .flatMap((resource): CfnSecurityGroup.IngressProperty[] => resource.stack.resolve(resource.securityGroupIngress) ?? []);
  const separate = rulesTo(service).filter((rule) => rule instanceof CfnSecurityGroupIngress);
  return [...inline, ...separate].some(({ fromPort = port, toPort = port }) => fromPort <= port && port <= toPort);
}

/** Reports whether one of the targets is for a Network Load Balancer, for which CDK adds no rules. */
function hasNetworkTarget(service: BaseService, targets: Target[]): boolean {
  const groups = service.node.root.node.findAll().filter((construct) => construct instanceof NetworkTargetGroup);
  const arns = groups.map((group) => service.stack.resolve(group.targetGroupArn));
  return targets.some((target) => arns.some((arn) => isDeepStrictEqual(arn, target.targetGroupArn)));
}

function isRule(construct: Construct): construct is Rule {
  return construct instanceof CfnSecurityGroupIngress || construct instanceof CfnSecurityGroupEgress;
}

function endsOf(rule: Rule): { source?: string; destination?: string } {
  if (rule instanceof CfnSecurityGroupIngress) return { source: rule.sourceSecurityGroupId, destination: rule.groupId };
  return { source: rule.groupId, destination: rule.destinationSecurityGroupId };
}

function connectsSameGroups(a: Rule, b: Rule): boolean {
  return a.cfnResourceType === b.cfnResourceType && isDeepStrictEqual(endsOf(a), endsOf(b));
}

/** Adds a rule beside the original, where it needs no new reference between stacks. */
function copyRule(original: Rule, port: number): Rule {
  const scope = original.node.scope as Construct;
  const id = `${original.node.id} at sidecar ${port}`;
  const common = { ipProtocol: 'tcp', fromPort: port, toPort: port, description: 'Load balancer to the sidecar of Lictor' };
  if (original instanceof CfnSecurityGroupIngress) {
    const { groupId, sourceSecurityGroupId } = original;
    return new CfnSecurityGroupIngress(scope, id, { ...common, groupId, sourceSecurityGroupId });
  }
  const { groupId, destinationSecurityGroupId } = original;
  return new CfnSecurityGroupEgress(scope, id, { ...common, groupId, destinationSecurityGroupId });
}
