import { Token } from 'aws-cdk-lib';
import { validateMeshCpu } from './cpu-shares';
import type { List } from './list';

/** The settings that a ControlPlane and a Mesh have in common. */
export interface SharedProps {
  /** The consul-ecs image of a Lictor release. */
  readonly consulEcsImage: string;
  /** The image for `proxy: 'envoy'`. @default consulEcsImage with `-envoy` appended to its repository */
  readonly consulEcsEnvoyImage?: string;
  /**
   * Path of the mesh's services.yaml, which gives each service the defaults of namePorts and rollback.
   *
   * A relative path starts at the app's working directory. `add` throws if the file lacks the service, or one that it calls.
   */
  readonly servicesFile?: string;
  /** Without servicesFile, the default of each service's namePorts. A service that listens on one needs `listen`, or a list of its own. */
  readonly namePorts?: List<number>;
  /** The default of each service's rollback. @default - on for the protocols http, http2 and grpc of servicesFile */
  readonly rollback?: boolean;
  /** The default of each service's sidecarLogGroup. */
  readonly sidecarLogGroup?: string;
  /**
   * ARN of the permissions boundary for the roles that this library creates.
   *
   * These are the servers' roles, and the execution role of a task definition that had none. A boundary of the stack or app overrides it.
   */
  readonly permissionsBoundaryArn?: string;
  /** Whether to suppress what cdk-nag and Checkov find in the library's own additions, each with its reason. @default false */
  readonly suppressFindings?: boolean;
}

/** Settings of a mesh whose other values are exports of CloudFormation. */
export interface ExportedMeshProps extends SharedProps {
  /** Name of the Lictor cluster, for the tag `lictor.cluster` of task roles. */
  readonly name: string;
  /** Names or ARNs of the ECS clusters that have a controller. `add` warns of a service in another. @default no check */
  readonly knownClusters?: List<string>;
  /** ID of the servers' VPC. `add` warns of a service in another. @default no check */
  readonly serverVpcId?: string;
}

/** What the services of a mesh share. The output `mesh` of the Terraform module control-plane has the same values. */
export interface MeshProps extends ExportedMeshProps {
  /** URL of the servers' API, such as `https://server.lictor.internal:8501`. */
  readonly serverAddr: string;
  /** Complete ARN of the secret or SSM parameter with the servers' CA certificate. @default a public CA */
  readonly caSecret?: string;
  /** ServerIDHeaderValue of the auth method. @default none */
  readonly serverId?: string;
  /** ID of the security group that all tasks share. @default none: your own groups admit the mesh's traffic */
  readonly taskSecurityGroup?: string;
}

/** Settings of one service. They mean the same as in `lictor task-definition`. */
export interface ServiceOptions {
  /** Name of the service in the mesh. */
  readonly name: string;
  /** The application's port, or 0 if it only makes calls. @default the first of `ports`, or else the only TCP port mapping */
  readonly port?: number;
  /** Named ports, such as `['http:8080', 'grpc:9090']`. */
  readonly ports?: List<string>;
  /**
   * Ports at which the application calls other services by name. Its own port requires `listen`.
   *
   * @default - all ports of the services that it calls in servicesFile, or without a file those of the mesh
   */
  readonly namePorts?: List<number>;
  /** Where the application listens if another service's name needs its port: `loopback`, `trace` or `port:N`. */
  readonly listen?: 'loopback' | 'trace' | `port:${number}`;
  /** Whether callers outside the mesh reach the application: `open`, or `closed`, which requires `listen`. @default 'open' */
  readonly outside?: 'open' | 'closed';
  /** Services to offer on local ports, such as `['db:5432']`. */
  readonly upstreams?: List<string>;
  /** The proxy: `builtin`, or `envoy` for settings that need it, such as routes and sticky sessions. @default 'builtin' */
  readonly proxy?: 'builtin' | 'envoy';
  /** Whether to redirect all traffic to the proxy, which works only on EC2. @default false */
  readonly transparent?: boolean;
  /**
   * Names of the application's containers, which wait for the sidecar, and whose health checks the mesh follows.
   *
   * @default - all but log routers and monitoring agents, which wait only with names
   */
  readonly apps?: List<string>;
  /** The service's namespace. */
  readonly namespace?: string;
  /** The service's admin partition. */
  readonly partition?: string;
  /** Whether a service with a port gets the container consul-ecs-drain. @default true */
  readonly drain?: boolean;
  /**
   * Whether a new revision gets a tenth of the calls at first, and is withdrawn if it fails more than the old one.
   *
   * It skips a task without a port. It raises CDK's default of minHealthyPercent to 100, so that ECS keeps the old tasks.
   *
   * @default that of the mesh
   */
  readonly rollback?: boolean;
  /**
   * The port at which the sidecar relays and measures the calls of a load balancer, such as 20080, or with `listen` the service's own.
   *
   * The service's targets and the rules of its security groups follow.
   *
   * @default none: those calls are not measured
   */
  readonly loadBalancerPort?: number;
  /**
   * Name of the sidecar's mapping of loadBalancerPort, for VPC Lattice and ECS Service Gateway, which select a port by name.
   *
   * You select it in the service, and admit their calls at that port.
   *
   * @default none
   */
  readonly loadBalancerPortName?: string;
  /**
   * Name of an existing log group for the mesh's containers, so that their metrics reach CloudWatch wherever the application logs.
   *
   * @default that of the mesh. Without one, `/ecs/NAME/tasks` of a ControlPlane or of Mesh.fromExports, if `add` can grant it to the
   * execution role. Otherwise the application's log, or a log router's own group if that keeps the metrics.
   * With 'none' they log as the application does, without a warning
   */
  readonly sidecarLogGroup?: string;
  /**
   * Whether consul-ecs-drain, and a sidecar without names or `transparent`, are read-only and not root.
   *
   * Otherwise both are writable, and the sidecar starts as root for a port below 1024.
   *
   * @default true
   */
  readonly harden?: boolean;
  /**
   * With names or `transparent`: whether FireLens and well-known monitoring agents start after the sidecar.
   *
   * Otherwise their first connections bypass the mesh, and the sidecar can log through FireLens.
   *
   * @default true
   */
  readonly agentsWait?: boolean;
  /** Seconds after which a starting task stops if it cannot reach the servers or is denied; with 0 it keeps waiting. @default 180 */
  readonly startTimeout?: number;
  /**
   * CPU units that the mesh's containers get beside those of your containers.
   *
   * Set it only if the application's container has `cpu` too, since a busy proxy would otherwise starve the application.
   *
   * @default - if your containers have `cpu`, a part moves from the largest
   */
  readonly meshCpu?: number;
  /** Whether to tag the task role and grant it iam:GetRole. Set it to false for a role that the servers list. @default true */
  readonly tagRole?: boolean;
  /** Whether to let the execution role pull the sidecar's image, read the CA certificate and write to sidecarLogGroup. @default true */
  readonly grantExecutionRole?: boolean;
  /** Further variables of the sidecar, such as CONSUL_ECS_LOG_LEVEL. */
  readonly environment?: Readonly<Record<string, string>>;
}

// The forms of ParseUpstream in internal/task/ecsconfig. @ stands for a name.
const localUpstream = '(?![^.]+[.].+[.]peer:)@(([.]@){0,2}|[.]svc([.]@[.]ns)?([.]@[.](ap|dc))?):[0-9]+(:@)?(/@)?';
const peerUpstream = '@([.]svc[.]@[.]ns|[.]@)?[.]@[.]peer:[0-9]+';
const upstreamPattern = new RegExp(`^(${localUpstream}|${peerUpstream})$`.replace(/@/g, '[\\w-]+'));

/** Reports whether a valid upstream was probably meant otherwise: it seems to have a host name, a second port or a protocol. */
export function isDoubtfulUpstream(text: string): boolean {
  const explicit = /[.]svc[.]|^[^.]+[.](service|connect|virtual)[.]consul:/.test(text);
  const hostName = /^[^:]*[.](consul|local|internal|com|net|org|dc|ns|ap):/.test(text) && !explicit;
  const protocol = /:\d+:(tcp|udp|tls|https?|http2|h2c|grpc)(\/|$)|\/(tcp|udp)$/i.test(text);
  return hostName || protocol || /:\d+:\d+(\/|$)|^localhost[.:]|^[^.]+[.]peer:/.test(text);
}

/** Throws if an option is invalid for every task definition. */
export function validateOptions(options: ServiceOptions): void {
  const name = /^[a-z0-9]([a-z0-9_-]{0,61}[a-z0-9])?$/;
  const label = /^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/;
  const labelRule = '1 to 63 lower-case letters, digits and inner hyphens';
  match('name', [options.name ?? ''], name, `${labelRule} or underscores`);
  match('namespace', [options.namespace], label, labelRule);
  match('partition', [options.partition], label, labelRule);
  match('ports', options.ports, /^[\w-]+:\d+$/, 'NAME:PORT');
  match('upstreams', options.upstreams, upstreamPattern, 'SERVICE:LOCAL_PORT');
  match('listen', [options.listen], /^(loopback|trace|port:\d+)$/, 'loopback, trace or port:N');
  match('outside', [options.outside], /^(open|closed)$/, 'open or closed');
  match('proxy', [options.proxy], /^(builtin|envoy)$/, 'builtin or envoy');
  validateLogGroup(options.sidecarLogGroup);
  if (Token.isUnresolved(options.loadBalancerPort)) throw new Error('loadBalancerPort: it must be known at synthesis: use a number');
  const portNameRule = '1 to 64 lower-case letters, digits, underscores and hyphens, and not begin with a hyphen';
  match('loadBalancerPortName', [options.loadBalancerPortName], /^([a-z0-9_][a-z0-9_-]{0,63})?$/, portNameRule);
  const { startTimeout = 0 } = options;
  if (!Token.isUnresolved(startTimeout) && !(Number.isInteger(startTimeout) && startTimeout >= 0 && startTimeout <= 86400)) {
    throw new Error(`startTimeout: ${startTimeout} must be from 0 to 86400 seconds, without a fraction`);
  }
  validateMeshCpu(options.meshCpu);
  if (options.transparent && (options.listen || options.namePorts?.length)) {
    throw new Error('transparent: it cannot be combined with namePorts or listen');
  }
  if (options.outside === 'closed' && !options.listen) {
    throw new Error("outside: 'closed' requires an application that listens on 127.0.0.1: bind it there and set listen: 'loopback'");
  }
}

/** Throws if the sidecarLogGroup of a mesh or service is invalid. */
export function validateLogGroup(name: string | undefined): void {
  match('sidecarLogGroup', [name], /^[\w./#-]{1,512}$/, "the name of a log group, not its ARN, or 'none'");
}

/** Throws if a value does not match a pattern. The sidecar checks values that are known only at deployment. */
export function match(field: string, values: readonly (string | undefined)[] | undefined, pattern: RegExp, rule: string): void {
  for (const value of values ?? []) {
    if (value !== undefined && !Token.isUnresolved(value) && !pattern.test(value)) {
      throw new Error(`${field}: ${JSON.stringify(value)} must be ${rule}`);
    }
  }
}

/** Returns the image of a service's sidecar. */
export function sidecarImage(mesh: MeshProps, options: ServiceOptions): string {
  if (options.proxy !== 'envoy') return mesh.consulEcsImage;
  const image = envoyImage(mesh);
  if (!image) throw new Error('proxy: consulEcsImage has a digest, or is known only at deployment: set consulEcsEnvoyImage');
  return image;
}

/** Returns the image of a sidecar with Envoy, if it is set or follows from consulEcsImage. */
export function envoyImage(mesh: MeshProps): string | undefined {
  if (mesh.consulEcsEnvoyImage) return mesh.consulEcsEnvoyImage;
  const [, repository, tag = ''] = /^((?:[^@]*\/)?[\w.-]+)(:[^/@]+)?$/.exec(mesh.consulEcsImage) ?? [];
  return repository ? `${repository}-envoy${tag}` : undefined;
}
