// control-plane.yaml has no room for another parameter with the pattern of people. A nested stack has no such limit, so the CDK changes
// its copy of the template.
import type { CfnTaskDefinition } from 'aws-cdk-lib/aws-ecs';
import type { CfnInclude } from 'aws-cdk-lib/cloudformation-include';
import type { List } from './list';
import { match } from './options';
import { changed } from './synthesis';

interface Container {
  environment: { name?: string; value: { 'Fn::Sub': [string, Record<string, string>] } }[];
}

const label = '([a-z0-9-]{0,61}[a-z0-9])?';
const namePattern = new RegExp(`^(([a-z]${label}/)?[a-z0-9]${label}/)?[a-z0-9]([a-z0-9_-]*[a-z0-9])?$`);

/** Each name has an ACL policy, which is named after all three parts. A part that is left out is `default`. */
const shortName = /^([^/]{1,97}|(?=.{1,105}$)[^/]+\/[^/]+|(?=.{1,113}$).+\/.+\/.+)$/;

/** Adds CallAs to the servers' LICTOR_ACCESS. Without entries the definition stays the same, so that no server is replaced. */
export function addCallAs(template: CfnInclude, callAs: Readonly<Record<string, List<string>>>): void {
  if (Object.keys(callAs).length === 0) return;

  const person = new RegExp(`^(?:${template.getParameter('Admins').allowedPattern})$`);
  match('callAs', Object.keys(callAs), person, 'the ARN of an IAM role or user');
  for (const [arn, names] of Object.entries(callAs)) {
    if (names.length === 0) throw new Error(`callAs: ${arn} needs at least one name`);
    match('callAs', names, namePattern, '[[partition/]namespace/]name, in lower case and without wildcards');
    match('callAs', names, /(?<!-sidecar-proxy)$/, 'a name that does not end in -sidecar-proxy');
    match('callAs', names, shortName, 'at most 113 characters, written as partition/namespace/name');
  }

  const definition = template.getResource('TaskDefinition') as CfnTaskDefinition;
  definition.containerDefinitions = changed(definition, definition.containerDefinitions, (containers: Container[]) => {
    const access = containers.flatMap((container) => container.environment).find((variable) => variable.name === 'LICTOR_ACCESS');
    if (!access) throw new Error('callAs: the servers have no variable LICTOR_ACCESS');
    const [json, values] = access.value['Fn::Sub'];
    access.value = { 'Fn::Sub': [`${json.slice(0, -1)}, "CallAs": \${CallAs}}`, { ...values, CallAs: JSON.stringify(callAs) }] };
    return containers;
  });
}
