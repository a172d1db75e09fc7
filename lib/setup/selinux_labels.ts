// SPDX-License-Identifier: GPL-2.0-or-later
/** No SELinux policy knows /vms, so it lacks the label that distributions give to libvirt's own images. */
import type { VmDaemon } from "../libvirt/host_uuid.ts";
import { LOCK_DIRECTORY } from "../model/lease.ts";
import { IMAGES_ROOT, SHARED_ROOT } from "../model/paths.ts";
import { installCommand } from "../posix/distribution.ts";
import type { Libc } from "../posix/libc.ts";
import { isNfs, mountOf, MOUNTS_FILE, mountsIn } from "../posix/mounts.ts";
import { hasSelinux } from "../posix/selinux.ts";
import type { Problem } from "./problems.ts";

const IMAGE_TYPE = "virt_image_t";
/** That of libvirt's own leases. sanlock may neither open images nor search their directories. */
const LEASE_TYPE = "virt_var_lib_t";
/** The types of file systems that store no labels. */
const MOUNT_TYPES = ["nfs_t", "cifs_t", "cephfs_t", "fusefs_t"];
/** The second is libvirt's own type for files in use. */
const ACCEPTED_TYPES = [IMAGE_TYPE, "svirt_image_t", ...MOUNT_TYPES];

type Labels = Pick<Libc, "findKernelFile" | "attribute">;

/** How to label the storage, if it needs that. A permissive host would log the denials. */
export async function labelAdvice(libc: Labels, daemon: VmDaemon): Promise<readonly Problem[]> {
  const type = await typeOf(libc, IMAGES_ROOT);
  if (type === undefined || ACCEPTED_TYPES.includes(type)) return [];
  // libvirt reads the file contexts only at its start, and would give released files the old label again.
  const tool = installCommand(["policycoreutils-python-utils"]);
  return [{
    what:
      `SELinux denies guests their disks, because ${IMAGES_ROOT} is labelled ${type} (for semanage: ${tool})`,
    todo: `semanage fcontext -a -t ${IMAGE_TYPE} '${SHARED_ROOT}(/.*)?' && restorecon -R ${SHARED_ROOT}` +
      ` && systemctl try-restart ${daemon}`,
  }];
}

/** The same for a host with leases. Its rule must follow that of {@link labelAdvice}, since the last wins. */
export async function leaseLabelAdvice(libc: Labels): Promise<readonly Problem[]> {
  // The directory of the leases inherits this label, if it does not exist yet.
  const type = await typeOf(libc, SHARED_ROOT);
  if (type === undefined || [LEASE_TYPE, ...MOUNT_TYPES].includes(type)) return [];
  return [{
    what: `SELinux denies sanlock the leases, because ${SHARED_ROOT} is labelled ${type}`,
    todo: `semanage fcontext -a -t ${LEASE_TYPE} '${SHARED_ROOT}(/${LOCK_DIRECTORY}(/.*)?)?'` +
      ` && restorecon -R ${SHARED_ROOT}`,
  }];
}

async function typeOf(libc: Labels, path: string): Promise<string | undefined> {
  if (!hasSelinux(libc)) return undefined;
  const mount = mountOf(path, mountsIn(libc.findKernelFile(MOUNTS_FILE) ?? ""));
  if (mount !== undefined && isNfs(mount)) return undefined; // a boolean covers it, and its server may hang
  return (await libc.attribute(path, "security.selinux"))?.split(/[:\0]/)[2];
}
