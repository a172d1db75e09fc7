// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Browser, signIn } from "../../../lab/support/browser.ts";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { installServingGuest } from "../../../lab/support/lab_daemon.ts";
import { button, sees } from "../../../lab/support/page_lab.ts";
import { ServingGuest } from "../../../lab/support/serving_guest.ts";
import { TestLab } from "../../../lab/support/test_lab.ts";
import { publicKey } from "../../../support/ssh_keys.ts";
import { setUpForNetworks } from "../../support/network_lab.ts";

Deno.test("the web UI's first step launches a VM, and says how to log in", async () => {
  await using lab = await TestLab.up({ hosts: 1, bare: true });
  await lab.host().exec(["tee", "--append", "/etc/virtxd/virtxd.toml"], {
    stdin: 'image-mirror = "http://127.0.0.1:8000"\n',
  });
  await setUpForNetworks(lab);
  const cli = await CliHost.set(LabCluster.running(lab));
  const latest = "/var/tmp/cloud.debian.org/images/cloud/trixie/latest";
  await cli.must(`mkdir -p ${latest}`);
  await installServingGuest(cli.host, `${latest}/debian-13-generic-amd64.qcow2`);
  await cli.must(`cd ${latest}; sha512sum *.qcow2 >SHA512SUMS; busybox httpd -p 127.0.0.1:8000 -h /var/tmp`);

  await using browser = await Browser.start();
  const page = await (await browser.person(`https://${cli.host.address}:8080`)).newPage();
  await page.goto("/");
  await signIn(page, (await cli.must("virtx token create me --role admin")).trim());
  await sees(page, "Launch your first VM");
  await browser.inspect(page, "first-step");
  await button(page, "Launch").click();
  const form = page.getByRole("dialog");
  await form.getByLabel("Public SSH key").fill(publicKey());
  await form.getByLabel("Memory").fill("256 MiB");
  await form.getByLabel("vCPUs").fill("1");
  await form.getByLabel("System").selectOption({ label: "Another release…" });
  await form.getByRole("textbox", { name: "Release" }).fill("fedora-45");
  await sees(form, /Fedora 45 is downloaded from 127.0.0.1:8000/);
  await form.getByLabel("System").selectOption("debian-13");
  await sees(form, "Debian 13 is downloaded from 127.0.0.1:8000. The private network lan is created.");
  await browser.inspect(page, "launch");
  await button(form, "Launch").click();
  await sees(form, /the guest to boot/);

  // The lab's guest runs no DHCP client.
  await using guest = await ServingGuest.find(cli, "debian1");
  const { addresses } = JSON.parse(await cli.must("virtx network get lan -o json"));
  await guest.run(`ip address replace ${addresses[0].addresses[0]}/24 dev eth0`);
  await cli.must("virtx operation wait $(virtx operation list --limit 1 -o name) --timeout 1m");
  await sees(page, "virtx vm ssh debian1");
  await browser.inspect(page, "launched");
  assert.equal(await guest.run("cat /root/.ssh/authorized_keys"), publicKey());
  browser.assertBlameless();
});
