// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { SYSTEMCTL } from "../../../../scripts/lab/bare_install.ts";
import { IMAGES, OldHost } from "../../support/old_host.ts";
import { TestLab } from "../../support/test_lab.ts";

/** Its unit has an escaped hyphen in its name. */
const POOL = "/vms/ds/old-images";

Deno.test("a daemon without the right to mount adopts a directory through a mount unit", async () => {
  await using lab = await TestLab.up({ hosts: 1, bare: true });
  const old = new OldHost(lab.host(1));
  await old.sh("virtxd init --force; touch marker");
  await old.sh(`virtx storage adopt ${IMAGES} --name old-images --yes; test marker -ef ${POOL}/marker`);
  await old.sh(`umount ${POOL}; ${SYSTEMCTL} boot; test marker -ef ${POOL}/marker`);
  await old.sh(`virtx storage adopt ${IMAGES} --undo --yes; test ! -e ${POOL}/marker`);
  assert.doesNotMatch(await old.sh("ls -R /etc/systemd/system"), /vms-ds-/);
});
