import { Annotations, ArnFormat, Names, Stack, Token } from 'aws-cdk-lib';
import type { TaskDefinition } from 'aws-cdk-lib/aws-ecs';
import { type CfnPolicy, CfnRole, type IRole, ManagedPolicy, Policy, PolicyStatement, Role } from 'aws-cdk-lib/aws-iam';
import type { Construct } from 'constructs';
import { ownLogGroup } from './logs';
import { envoyImage, type MeshProps, type ServiceOptions, sidecarImage } from './options';
import { suppressWildcards } from './suppressions';

const serviceTag = 'consul.hashicorp.com.service-name';

/** Lets a task role log in as one service. */
export function tagTaskRole(role: IRole, mesh: MeshProps, options: ServiceOptions): void {
  const remedy = "add the role to the servers' list of roles, and set tagRole: false";
  const resource = role.node.defaultChild;
  if (!Role.isRole(role) || !(resource instanceof CfnRole)) {
    throw new Error(`the task role ${role.node.path} is imported or immutable, so it cannot be tagged: tag it yourself, or ${remedy}`);
  }
  const tags = Object.entries({
    [serviceTag]: options.name,
    'lictor.cluster': mesh.name,
    'consul.hashicorp.com.namespace': options.namespace,
  });
  const existing = resource.tags.tagValues();
  if (existing[serviceTag] && tags.some(([key, value]) => existing[key] !== value)) {
    throw new Error(`the task role ${role.node.path} is shared with ${existing[serviceTag]}: ${remedy} for each`);
  }
  for (const [key, value] of tags) {
    if (value) resource.tags.setTag(key, value, 300); // above Tags.of(), which would change the role's identity
  }
  role.addToPrincipalPolicy(new PolicyStatement({ actions: ['iam:GetRole'], resources: [role.roleArn] }));
}

/** Creates one policy that gives execution roles what the sidecars of all their services need. */
export function createSharedPolicy(scope: Construct, mesh: MeshProps, roles: readonly IRole[]): ManagedPolicy {
  const images = [mesh.consulEcsImage, envoyImage(mesh)].filter((image) => image !== undefined);
  const statements = [
    ...images.flatMap((image) => pullStatements(scope, image)),
    ...(mesh.caSecret ? [readStatement(mesh.caSecret)] : []),
    logStatement(Stack.of(scope), taskLogGroup(mesh)),
  ];
  const policy = new ManagedPolicy(scope, 'ExecutionPolicy', { statements, roles: [...roles] });
  if (mesh.suppressFindings) suppressWildcards(policy, statements);
  return policy;
}

/** Reports whether two constructs are the same role, as when each stack imports it. */
export function isSameRole(a: IRole, b: IRole): boolean {
  return namesOf(a).some((name) => namesOf(b).includes(name));
}

/** Returns the texts and tokens by which an app can refer to a role. */
function namesOf(role: IRole): string[] {
  const resource = role.node.defaultChild;
  const fixedName = resource instanceof CfnRole ? resource.roleName : undefined;
  return [role.roleArn, role.roleName, ...(fixedName ? [fixedName] : [])];
}

/** Returns the name of the servers' log group for tasks. */
export function taskLogGroup(mesh: MeshProps): string {
  return `/ecs/${mesh.name}/tasks`;
}

/** Adds the servers' log group for tasks to a policy of an execution role. */
export function grantTaskLogGroup(policy: Policy, mesh: MeshProps): void {
  const statement = logStatement(policy.stack, taskLogGroup(mesh));
  policy.addStatements(statement);
  if (mesh.suppressFindings) suppressWildcards(policy, [statement]);
}

/** Makes a task definition wait for the shared policy of its execution role, and grants a log group that this policy lacks. */
export function useSharedPolicy(definition: TaskDefinition, policy: ManagedPolicy, mesh: MeshProps, options: ServiceOptions): void {
  definition.node.defaultChild?.node.addDependency(policy);
  const logGroup = ownLogGroup(options);
  if (logGroup && logGroup !== taskLogGroup(mesh)) grant(definition, policy.stack, mesh, [logStatement(definition.stack, logGroup)]);
}

/**
 * Lets the execution role pull the sidecar's image, read the CA certificate, and write to the sidecar's log group.
 *
 * It returns the policy with these permissions. A role that this app cannot change has none.
 */
export function grantExecutionRole(task: TaskDefinition, meshStack: Stack, mesh: MeshProps, options: ServiceOptions): Policy | undefined {
  const { caSecret } = mesh;
  const logGroup = ownLogGroup(options);
  const statements = [
    ...pullStatements(task, sidecarImage(mesh, options)),
    ...(caSecret ? [readStatement(caSecret)] : []),
    ...(logGroup ? [logStatement(task.stack, logGroup)] : []),
  ];
  return statements.length > 0 ? grant(task, meshStack, mesh, statements) : undefined;
}

function grant(definition: TaskDefinition, meshStack: Stack, mesh: MeshProps, statements: PolicyStatement[]): Policy | undefined {
  const role = definition.executionRole ?? createExecutionRole(definition, mesh.permissionsBoundaryArn);
  // The role's default policy has each statement once for all services. But a third stack may be unable to refer to the mesh's, and
  // the default policy of an imported role can have the same name in two stacks.
  const hasReferences = statements.some((statement) => statement.resources.some((arn) => refersToResource(meshStack, arn)));
  const usesDefaultPolicy = Role.isRole(role) && (!hasReferences || [definition.stack, meshStack].includes(role.stack));
  const policy = usesDefaultPolicy ? addToDefaultPolicy(role, statements) : addToStackPolicy(definition, role, statements);
  if (policy && mesh.suppressFindings) suppressWildcards(policy, statements);
  if (!policy && !usesDefaultPolicy) {
    const actions = statements.flatMap((statement) => statement.actions).join(', ');
    const message = `The execution role is immutable. It needs ${actions} for the sidecar's image and the CA certificate.`;
    Annotations.of(definition).addWarningV2('lictor:executionRole', message);
  }
  // A rule's target may pass only the roles that existed when it was created.
  const eventsRole = definition.node.tryFindChild('EventsRole');
  if (eventsRole instanceof Role) role.grantPassRole(eventsRole);
  return policy;
}

function createExecutionRole(definition: TaskDefinition, boundary?: string): IRole {
  const role = definition.obtainExecutionRole();
  if (boundary) (role.node.defaultChild as CfnRole).permissionsBoundary = boundary;
  return role;
}

function refersToResource(stack: Stack, text: string): boolean {
  return /"Fn::(GetAtt|ImportValue)"|"Ref":"(?!AWS::)/.test(JSON.stringify(stack.resolve(text)));
}

/** Adds statements to a role's default policy, and returns it. With Role.customizeRoles there is none. */
function addToDefaultPolicy(role: IRole, statements: PolicyStatement[]): Policy | undefined {
  for (const statement of statements) role.addToPrincipalPolicy(statement);
  return role.node.tryFindChild('DefaultPolicy') as Policy | undefined;
}

/** Adds statements to the one policy that a definition's stack has for a role, and returns it. An immutable role has none. */
function addToStackPolicy(definition: TaskDefinition, role: IRole, statements: PolicyStatement[]): Policy | undefined {
  const { stack } = definition;
  const id = `LictorSidecar-${Token.isUnresolved(role.roleName) ? role.node.addr : role.roleName}`;
  let policy = stack.node.tryFindChild(id) as Policy | undefined;
  if (!policy) {
    policy = new Policy(stack, id);
    role.attachInlinePolicy(policy);
    const resource = policy.node.defaultChild as CfnPolicy;
    if (!stack.resolve(resource.roles)?.length) {
      stack.node.tryRemoveChild(id);
      return undefined;
    }
    resource.policyName = `${Names.uniqueResourceName(policy, { maxLength: 100 })}-${stack.region}`;
    if (stack.node.root.node.findAll().filter((c) => c.node.id === id).length > 10) {
      const message =
        'Over ten stacks add a policy to the execution role, and IAM allows 10 KB in all. ' +
        'List the role in executionRoles of ControlPlane, or grant it once and set grantExecutionRole: false.';
      Annotations.of(definition).addWarningV2('lictor:policySize', message);
    }
  }
  policy.addStatements(...statements);
  definition.node.defaultChild?.node.addDependency(policy);
  return policy;
}

function readStatement(arn: string): PolicyStatement {
  if (arn.includes(':ssm:')) return new PolicyStatement({ actions: ['ssm:GetParameters'], resources: [arn] });
  const secret = arn.split(':').slice(0, 7).join(':'); // without JSON key, stage and version
  return new PolicyStatement({ actions: ['secretsmanager:GetSecretValue'], resources: [secret, `${secret}-??????`] });
}

function logStatement(stack: Stack, group: string): PolicyStatement {
  const arn = stack.formatArn({ service: 'logs', resource: 'log-group', resourceName: group, arnFormat: ArnFormat.COLON_RESOURCE_NAME });
  return new PolicyStatement({ actions: ['logs:CreateLogStream', 'logs:PutLogEvents'], resources: [`${arn}:*`] });
}

function pullStatements(scope: Construct, image: string): PolicyStatement[] {
  const [, account, region, resourceName] = /^(.+?)\.dkr[.-]ecr(?:-fips)?\.([\w-]+|\$\{.+?\})\.[^/]+\/([^:@]+)/.exec(image) ?? [];
  if (!resourceName) {
    if (Token.isUnresolved(image.split('/')[0])) {
      const message = "The registry of the sidecar's image is known only at deployment. If it is ECR, let the execution role pull from it.";
      Annotations.of(scope).addWarningV2('lictor:imageRegistry', message);
    }
    return [];
  }
  return [
    new PolicyStatement({ actions: ['ecr:GetAuthorizationToken'], resources: ['*'] }),
    new PolicyStatement({
      actions: ['ecr:BatchCheckLayerAvailability', 'ecr:BatchGetImage', 'ecr:GetDownloadUrlForLayer'],
      resources: [Stack.of(scope).formatArn({ service: 'ecr', account, region, resource: 'repository', resourceName })],
    }),
  ];
}
