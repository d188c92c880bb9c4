// Suppressions are metadata in the forms that cdk-nag and Checkov read, so that the library depends on neither.
import { Aspects, type CfnResource, Stack } from 'aws-cdk-lib';
import type { CfnTaskDefinition, TaskDefinition } from 'aws-cdk-lib/aws-ecs';
import type { CfnPolicy, PolicyStatement } from 'aws-cdk-lib/aws-iam';
import type { IConstruct } from 'constructs';
import { isDeepStrictEqual } from 'node:util';

/** A rule of cdk-nag's AwsSolutionsChecks that a resource does not follow. */
export interface Suppression {
  readonly rule: string;
  /** One of the rule's findings, such as `Resource::*`. Without it, all are suppressed. */
  readonly finding?: string;
  readonly reason: string;
}

interface Statement {
  readonly Action?: string | string[];
  readonly Resource?: unknown;
}

/** Suppresses a finding on a resource that belongs to the library. */
export function suppress(resource: CfnResource, suppression: Suppression): void {
  suppressForNag2(resource, suppression);
  suppressForNag3(resource, suppression);
}

/** Skips checks of Checkov on a resource that belongs to the library. */
export function skipCheckov(resource: CfnResource, checks: string[], reason: string): void {
  resource.addMetadata('checkov', { skip: checks.map((id) => ({ id, comment: reason })) });
}

/** Suppresses the finding about variables, unless one of the app's containers has some: cdk-nag reports it once for all containers. */
export function suppressVariables(definition: TaskDefinition, appContainers: CfnTaskDefinition['containerDefinitions']): void {
  const resource = definition.node.defaultChild as CfnTaskDefinition;
  const withSidecar = resource.containerDefinitions;
  suppressAtSynthesis(definition, () => {
    if (resource.containerDefinitions !== withSidecar) return undefined; // the app has replaced them since
    const containers: CfnTaskDefinition.ContainerDefinitionProperty[] = definition.stack.resolve(appContainers) ?? [];
    if (containers.some((c) => c.environment)) return undefined;
    return { rule: 'ECS2', reason: "Only Lictor's sidecar has variables. They are addresses, names, ports and settings, without secrets." };
  });
}

/** Suppresses the findings about the wildcards of the library's statements, unless the policy allows other actions on the same wildcard. */
export function suppressWildcards(policy: IConstruct, statements: PolicyStatement[]): void {
  if (!policy.node.defaultChild) return; // Role.customizeRoles leaves the resource out
  for (const { actions, resources } of statements) {
    for (const wildcard of resources.filter((arn) => arn.endsWith('*'))) {
      suppressAtSynthesis(policy, () => wildcardSuppression(policy, wildcard, actions));
    }
  }
}

function wildcardSuppression(policy: IConstruct, wildcard: string, actions: string[]): Suppression | undefined {
  const stack = Stack.of(policy);
  const text = findingText(stack.resolve(wildcard));
  const statements: Statement[] = stack.resolve((policy.node.defaultChild as CfnPolicy).policyDocument)?.Statement ?? [];
  const onWildcard = statements.filter((statement) => [statement.Resource].flat().map(findingText).includes(text));
  const allowed = onWildcard.flatMap((statement) => statement.Action ?? '*'); // a statement with NotAction has no Action
  if (allowed.some((action) => !actions.includes(action))) return undefined;

  const reason = wildcard === '*' ? `${actions.join(', ')} cannot be limited to a resource.` : 'ECS names a log stream after its task.';
  return { rule: 'IAM5', finding: `Resource::${text}`, reason };
}

/** Returns a resolved ARN as cdk-nag prints it. With another function than these, the finding is not suppressed. */
function findingText(arn: unknown): string {
  if (typeof arn !== 'object' || arn === null) return String(arn);
  if ('Ref' in arn) return `<${arn.Ref}>`;
  if ('Fn::ImportValue' in arn) return findingText(arn['Fn::ImportValue']);
  if (!('Fn::Join' in arn)) return JSON.stringify(arn);
  const [separator, parts] = arn['Fn::Join'] as [string, unknown[]];
  return [parts].flat().map(findingText).join(separator);
}

/**
 * Decides on a suppression just before cdk-nag checks a construct's resource, because the app can change that until then.
 *
 * cdk-nag 2 is an aspect, which visits the resource after its construct. cdk-nag 3 runs after all aspects and validations. To decide, the
 * resource has to be resolved, and CDK may ignore later changes to it. That is why the aspect does nothing without cdk-nag 2.
 */
function suppressAtSynthesis(construct: IConstruct, decide: () => Suppression | undefined): void {
  const resource = construct.node.defaultChild as CfnResource;
  Aspects.of(construct).add({
    visit: (visited) => {
      if (visited !== construct || !hasNag2(construct)) return;
      const suppression = decide();
      if (suppression) suppressForNag2(resource, suppression);
    },
  });
  construct.node.addValidation({
    validate: () => {
      const suppression = decide();
      if (suppression) suppressForNag3(resource, suppression);
      return [];
    },
  });
}

function hasNag2(construct: IConstruct): boolean {
  return construct.node.scopes.some((scope) => Aspects.of(scope).all.some((aspect) => 'readPackName' in aspect));
}

function suppressForNag2(resource: CfnResource, { rule, finding, reason }: Suppression): void {
  const added = { id: `AwsSolutions-${rule}`, reason, ...(finding ? { applies_to: [finding] } : {}) };
  const existing: unknown[] = resource.getMetadata('cdk_nag')?.rules_to_suppress ?? [];
  if (existing.some((entry) => isDeepStrictEqual(entry, added))) return;
  resource.addMetadata('cdk_nag', { rules_to_suppress: [...existing, added] });
}

/** Records what Validations.acknowledge does, which the oldest supported CDK lacks. */
function suppressForNag3(resource: CfnResource, { rule, finding, reason }: Suppression): void {
  const id = finding ? `${rule}[${finding}]` : rule;
  resource.node.addMetadata('aws:cdk:acknowledged-rules', { [`Annotation::AwsSolutions-${id}`]: reason });
}
