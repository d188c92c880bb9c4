export { ControlPlane, type ControlPlaneProps } from './control-plane';
export { Mesh, type MeshTarget } from './mesh';
export type { MeshProps, ServiceOptions } from './options';
