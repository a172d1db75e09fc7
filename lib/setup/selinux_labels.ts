// SPDX-License-Identifier: GPL-2.0-or-later
/** No SELinux policy knows /vms, so it lacks the label that distributions give to libvirt's own images. */
import type { VmDaemon } from "../libvirt/host_uuid.ts";
import { IMAGES_ROOT, SHARED_ROOT } from "../model/paths.ts";
import { installCommand } from "../posix/distribution.ts";
import type { Libc } from "../posix/libc.ts";
import { isNfs, mountOf, MOUNTS_FILE, mountsIn } from "../posix/mounts.ts";
import { hasSelinux } from "../posix/selinux.ts";
import type { Problem } from "./problems.ts";

const IMAGE_TYPE = "virt_image_t";
/** Besides that one: libvirt's own type for files in use, and those of file systems that store no labels. */
const ACCEPTED_TYPES = [IMAGE_TYPE, "svirt_image_t", "nfs_t", "cifs_t", "cephfs_t", "fusefs_t"];

/** How to label the storage, if it needs that. A permissive host would log the denials. */
export async function labelAdvice(
  libc: Pick<Libc, "findKernelFile" | "attribute">,
  daemon: VmDaemon,
): Promise<readonly Problem[]> {
  if (!hasSelinux(libc)) return [];
  const mount = mountOf(IMAGES_ROOT, mountsIn(libc.findKernelFile(MOUNTS_FILE) ?? ""));
  if (mount !== undefined && isNfs(mount)) return []; // a boolean covers it, and its server may hang
  const type = (await libc.attribute(IMAGES_ROOT, "security.selinux"))?.split(/[:\0]/)[2];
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
