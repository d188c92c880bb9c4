# What the .deb and the .rpm hold. build/dist sets the variables.
name: lictor
version: ${VERSION}
arch: ${ARCH}
section: net
maintainer: The Lictor authors
homepage: ${SOURCE_URL}
license: Apache-2.0
description: |
  Service mesh for workloads on AWS ECS
  A secure control plane that speaks the Consul API and command line: consul, the
  agent and the operator's command line, consul-ecs, what runs inside an ECS task,
  and lictor, which sets up a cluster and runs the whole system on one machine.
provides: [consul]
conflicts: [consul]
replaces: [consul]

contents:
  - {src: "${WORK}/bin/linux-${ARCH}/lictor", dst: /usr/bin/lictor, expand: true}
  - {src: lictor, dst: /usr/bin/consul, type: symlink}
  - {src: lictor, dst: /usr/bin/consul-ecs, type: symlink}
  - {src: build/package/consul.service, dst: /usr/lib/systemd/system/consul.service, file_info: {mode: 0644}}
  - {dst: /etc/consul.d, type: dir, file_info: {mode: 0750, group: consul}}
  - {src: build/package/consul.hcl, dst: /etc/consul.d/consul.hcl, type: config|noreplace, file_info: {mode: 0640, group: consul}}
  - {dst: /var/lib/consul, type: dir, file_info: {mode: 0750, owner: consul, group: consul}}
  - {src: "${WORK}/share", dst: /usr/share, type: tree, expand: true}
  # Debian's zsh reads another directory.
  - {src: ../site-functions/_consul, dst: /usr/share/zsh/vendor-completions/_consul, type: symlink, packager: deb}
  - {src: ../site-functions/_consul-ecs, dst: /usr/share/zsh/vendor-completions/_consul-ecs, type: symlink, packager: deb}
  - {src: ../site-functions/_lictor, dst: /usr/share/zsh/vendor-completions/_lictor, type: symlink, packager: deb}
  - {src: LICENSE, dst: /usr/share/doc/lictor/copyright, file_info: {mode: 0644}}

scripts:
  preinstall: build/package/preinstall.sh
  postinstall: build/package/postinstall.sh
  preremove: build/package/preremove.sh

overrides:
  deb:
    depends: [passwd]
  rpm:
    depends: [shadow-utils]

rpm:
  buildhost: lictor
