// SPDX-License-Identifier: GPL-2.0-or-later
import type { Route } from "./routes.ts";

/** For changes that are answered when they are done. */
export const CHANGE_MS = 120_000;
/** A host gives a guest agent 30 s. */
const AGENT_MS = 40_000;
/** A pool check has three steps, and a host that hangs delays each by half a minute. */
const POOL_MS = 180_000;
/** For a scan of a large pool on slow storage. */
const SCAN_MS = 900_000;
/** A host gives up on an iSCSI portal after two minutes. */
const SESSION_MS = 240_000;
/** libguestfs may have to build its appliance. */
const APPLIANCE_MS = 1_000_000;
/** Longer than a slow fence device takes, and than the server watches a host. */
const FENCE_MS = 300_000;

/** The time limits of routes that can take longer than the default. */
export const TIMEOUTS_MS: { readonly [R in Route]?: number } = {
  "GET /vms/{uuid}/guest": AGENT_MS,
  "POST /vms/{uuid}/guest/password": AGENT_MS,
  "POST /vms/{uuid}/guest/sshkeys": AGENT_MS,
  "POST /vms/{uuid}/guest/time": AGENT_MS,
  "POST /vms/{uuid}/guest/trim": AGENT_MS,
  "GET /vms/{uuid}/backups/files": APPLIANCE_MS,
  "GET /vms/{uuid}/snapshots/files": APPLIANCE_MS,
  "POST /storage": POOL_MS,
  "DELETE /storage/{uuid}": POOL_MS,
  "POST /storage/{uuid}/check": POOL_MS,
  "POST /storage/{uuid}/pool": POOL_MS,
  "DELETE /storage/{uuid}/volumes": POOL_MS,
  "POST /storage/{uuid}/trash": SCAN_MS,
  "POST /storage/{uuid}/trash?dry_run=true": SCAN_MS,
  "POST /hosts/{uuid}/iscsi/login": SESSION_MS,
  "POST /hosts/{uuid}/iscsi/rescan": SESSION_MS,
  "POST /hosts/{uuid}/iscsi/logout": SESSION_MS,
  "POST /hosts/{uuid}/confirm-dead": FENCE_MS,
  "PUT /hosts/{uuid}/fence-device": FENCE_MS,
  "DELETE /hosts/{uuid}/fence-device": FENCE_MS,
  "POST /hosts/{uuid}/fence-device/test": FENCE_MS,
  "POST /hosts/{uuid}/drain?dry_run=true": 300_000, // asks the targets about each VM
  "DELETE /hosts/{uuid}": CHANGE_MS,
  "DELETE /operations/{uuid}": CHANGE_MS,
  "PUT /cluster/ca/holders": CHANGE_MS,
  "POST /cluster/gossip-key": CHANGE_MS,
  "POST /cluster/recertification": CHANGE_MS,
  "POST /iscsi/discoveries": CHANGE_MS,
  "POST /vms/{uuid}/runstate/rescan": CHANGE_MS,
  "POST /vms/{uuid}/adopt-nics": CHANGE_MS,
  "POST /networks/{name}": CHANGE_MS,
  "PUT /networks/{name}": CHANGE_MS,
  "DELETE /networks/{name}": CHANGE_MS,
  "POST /firewalls/{name}": CHANGE_MS,
  "PUT /firewalls/{name}": CHANGE_MS,
  "DELETE /firewalls/{name}": CHANGE_MS,
  "POST /address-sets/{name}": CHANGE_MS,
  "PUT /address-sets/{name}": CHANGE_MS,
  "DELETE /address-sets/{name}": CHANGE_MS,
  "POST /port-forwards/{name}": CHANGE_MS,
  "PUT /port-forwards/{name}": CHANGE_MS,
  "DELETE /port-forwards/{name}": CHANGE_MS,
  "GET /networks/{name}/vms": CHANGE_MS,
  "GET /firewalls/{name}/vms": CHANGE_MS,
  "GET /firewalls/{name}/status": CHANGE_MS,
  "GET /firewall-explanation": CHANGE_MS,
  "GET /blocked-connections": CHANGE_MS,
  "DELETE /blocked-connections": CHANGE_MS,
  "POST /networks/{name}/check": CHANGE_MS,
  "GET /leases": CHANGE_MS,
  "POST /leases/{name}/break": CHANGE_MS,
  "POST /placement/plan": CHANGE_MS,
  "POST /placement/rebalancing": CHANGE_MS,
  "POST /teams/{name}/plan": CHANGE_MS,
  "PUT /secrets/{name}": CHANGE_MS,
  "PUT /secrets/{name}/cloud-init": CHANGE_MS,
  "DELETE /secrets/{name}": CHANGE_MS,
  "POST /trash/{uuid}/restore": CHANGE_MS,
  "POST /trash/{uuid}/undo": CHANGE_MS,
  "DELETE /trash/{uuid}": CHANGE_MS,
  "DELETE /images/{name}": CHANGE_MS,
  "POST /import-surveys": SCAN_MS,
  "POST /imports?dry_run=true": 7_200_000, // seconds for each of thousands of VMs
  "POST /imports/{uuid}/undo": SCAN_MS,
  "DELETE /uploads": CHANGE_MS,
};
