import { Annotations, Stack, Token, TokenComparison } from 'aws-cdk-lib';
import { CfnCluster, type ICluster } from 'aws-cdk-lib/aws-ecs';
import type { Construct } from 'constructs';
import type { ExportedMeshProps } from './options';

/** Returns warnings, by ID, about an ECS cluster whose tasks the servers cannot serve. `listed` has the ARNs of their other clusters. */
export function* placeWarnings(cluster: ICluster, servers: ICluster, listed: string[]): Iterable<[string, string]> {
  if (!isAmong(cluster, [...identifiers(servers), ...listed])) {
    const remedy = 'Add parameters: { SecondCluster: cluster.clusterArn } to ControlPlane, unless the cluster has a controller of its own.';
    yield ['cluster', `The servers do not know the ECS cluster ${cluster.node.path}, so its tasks cannot register. ${remedy}`];
  }
  if (cluster.vpc.vpcId !== servers.vpc.vpcId) {
    const remedy = "Give ControlPlane a cluster in the service's VPC, unless you have connected the two VPCs.";
    yield ['vpc', `The service is in the VPC ${cluster.vpc.node.path}, and cannot reach the servers in ${servers.vpc.node.path}. ${remedy}`];
  }
}

/** Returns the same warnings for servers of another app, as far as its properties describe them. */
export function* declaredPlaceWarnings(cluster: ICluster, { knownClusters, serverVpcId }: ExportedMeshProps): Iterable<[string, string]> {
  if (knownClusters && !isAmong(cluster, knownClusters)) {
    const remedy = "Add it to the servers' SecondCluster or controller_clusters, and then to knownClusters.";
    yield ['cluster', `The ECS cluster ${cluster.node.path} is not in knownClusters, so its tasks cannot register. ${remedy}`];
  }
  if (serverVpcId && cluster.vpc.vpcId !== serverVpcId) {
    const remedy = "Give it a cluster in the servers' VPC, unless you have connected the two VPCs.";
    yield ['vpc', `The service is in the VPC ${cluster.vpc.node.path}, and cannot reach the servers in serverVpcId. ${remedy}`];
  }
}

/** Warns if another account owns the servers' VPC. Only Vpc.fromLookup knows the owner. */
export function warnOfVpcOwner(servers: Construct, { vpc }: ICluster): void {
  if (Token.compareStrings(vpc.env.account, Stack.of(servers).account) !== TokenComparison.DIFFERENT) return;
  const remedy = "Run the servers with the Terraform module's cloud_map_namespace, and use new Mesh() in place of ControlPlane.";
  const message = `The account ${vpc.env.account} owns the VPC, so Route 53 will refuse to create the servers' zone there. ${remedy}`;
  Annotations.of(servers).addWarningV2('lictor:vpcOwner', message);
}

function isAmong(cluster: ICluster, namesOrArns: readonly string[]): boolean {
  const known = namesOrArns.map(nameOf);
  return identifiers(cluster).some((identifier) => known.includes(identifier));
}

/** Returns the texts and tokens by which an app can refer to a cluster. */
function identifiers(cluster: ICluster): string[] {
  const resource = cluster.node.defaultChild;
  const fixedName = resource instanceof CfnCluster ? resource.clusterName : undefined;
  return [nameOf(cluster.clusterArn), cluster.clusterName, ...(fixedName ? [fixedName] : [])];
}

/** Returns the name in a cluster's ARN, or the token if all of the ARN is one. */
function nameOf(arn: string): string {
  return arn.replace(/^.*:cluster\//, '');
}
