// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { must } from "../../scripts/command.ts";
import { DEB_NAME } from "../../scripts/distribution/deb.ts";
import { RPM_NAME } from "../../scripts/distribution/rpm.ts";
import { ROOT } from "../../scripts/paths.ts";
import project from "../../deno.json" with { type: "json" };
import { inFreshRoot } from "../fresh/support/fresh_root.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { TempDir } from "../support/temp_dir.ts";

/** Shell functions that fail unless all of the package works, or none of it is left. */
const CHECKS = `
installed() {
  setpriv --reuid=nobody --regid=nogroup --clear-groups virtx version | grep -q '^virtx.* ${project.version}'
  virtxd --version | grep -qx 'virtxd ${project.version}'
  getent group virtx
  systemd-analyze verify --recursive-errors=no virtxd.service virtxd-guests.service
  test -e /usr/lib/systemd/system/virtxd.service.wants/virtxd-guests.service
  [ "$(systemctl is-enabled virtxd)" = disabled ]
  man virtxd | grep -q 'vm migrate'
  bash -c '. /usr/share/bash-completion/completions/virtx && complete -p virtx'
  [ -x /usr/share/virtxd/ansible/inventory.sh ]
  grep -q 'alert:' /usr/share/virtxd/alerts.yml
  grep -q '"panels"' /usr/share/virtxd/dashboard.json
  test -s /usr/share/doc/virtxd/manual/vms/backups.md
}
removed() { [ -z "$(find /usr /etc /var/cache/virtxd -name '*virtx*' 2>/dev/null | tee /dev/stderr)" ]; }
`;

/** Debian's own files stand for the base image, which would come from a registry. */
const CONTAINER = `
export STORAGE_DRIVER=vfs BUILDAH_ISOLATION=chroot
tar -cf /tmp/base.tar -C / --exclude=usr/share --exclude=usr/bin/buildah --exclude=usr/lib/systemd bin sbin lib lib64 usr etc
base=$(buildah from scratch) && buildah add -q $base /tmp/base.tar / && buildah commit -q --rm $base base
buildah build -q --build-arg BASE=localhost/base --tag virtx --file /opt/given/Containerfile /opt/given
buildah run $(buildah from virtx) sh -c 'echo "in the container: $(id -un) $(virtx version | head -n 1)"'
`;

Deno.test("the packages", async (t) => {
  await must([Deno.execPath(), "task", "package"], { cwd: ROOT, timeoutMs: 1_800_000 });

  await t.step(
    "are installed, upgraded and removed on a new Debian, where the container is built too",
    async () => {
      await using given = await TempDir.create();
      const files = [
        `dist/${DEB_NAME}`,
        `dist/${RPM_NAME}`,
        "dist/virtxd",
        "scripts/distribution/Containerfile",
      ];
      await must(["cp", ...files, given.path], { cwd: ROOT });
      await Deno.chmod(given.path, 0o755);
      const packages = ["systemd", "man-db", "rpm", "buildah"];
      const { code, output, end } = await inFreshRoot(
        { suite: "bookworm", isWithoutNode: true, packages, given: given.path },
        `set -e; ${CHECKS}
      apt-get install --yes --no-install-recommends /opt/given/${DEB_NAME}; installed
      dpkg --install /opt/given/${DEB_NAME}; installed; [ -z "$(dpkg --verify virtxd)" ]
      dpkg --purge virtxd; removed; groupdel virtx
      # The database of rpm does not know Debian's packages.
      rpm --install --nodeps /opt/given/${RPM_NAME}; installed
      rpm --upgrade --replacepkgs --nodeps /opt/given/${RPM_NAME}; installed; rpm --verify --nodeps virtxd
      rpm --erase virtxd; removed; groupdel virtx
      ${CONTAINER}`,
      );
      assert.equal(code, 0, end);
      assert.match(output, new RegExp(`^in the container: virtx virtx.* ${project.version}`, "m"));
    },
  );

  await t.step(
    "have the unit with which a cluster begins, and a single host still gets its own",
    async () => {
      await using lab = await TestLab.up({ hosts: 1, bare: true });
      const sh = (script: string) => lab.host().exec(["sh", "-ec", script], { timeoutMs: 480_000 });
      await lab.host().install(`${ROOT}/dist/${DEB_NAME}`, "/tmp/virtxd.deb");
      // The /usr of a lab host is read-only.
      await sh(`rm -f /usr/local/bin/virtx*; dpkg-deb --extract /tmp/virtxd.deb /tmp/package
      for at in /usr/bin /usr/lib/systemd/system; do mount -t overlay -o lowerdir=/tmp/package$at:$at overlay $at; done`);
      const unit = "/etc/systemd/system/virtxd.service";
      assert.match(await sh("virtxd install && virtx host list"), new RegExp(`wrote +${unit}`));
      await sh(
        `systemctl stop virtxd; systemctl disable virtxd; rm ${unit}; virtxd init --force; [ ! -e ${unit} ]`,
      );
      assert.match(await sh("systemctl is-enabled virtxd && virtx host list"), / active /);
    },
  );
});
