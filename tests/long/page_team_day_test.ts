// SPDX-License-Identifier: GPL-2.0-or-later
/** Both users work in the browser alone. The shell only sets the scene, and checks the results. */
import assert from "node:assert/strict";
import { HostProcess } from "../../scripts/lab/host_process.ts";
import { Browser, signIn } from "../lab/support/browser.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { installGuestImage } from "../lab/support/lab_daemon.ts";
import { PageJobs } from "../lab/support/page_jobs.ts";
import { button, sees } from "../lab/support/page_lab.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { installGuestfs } from "./support/foreign_debian.ts";

const PATIENCE_MS = 45_000;
const APPLIANCE_MS = 240_000;

Deno.test("a private team's day in the web UI, from launch to restore", async (t) => {
  await using lab = await TestLab.up({ hosts: 1 });
  const host = lab.host(1);
  await using cluster = await LabCluster.start(lab, { env: await installGuestfs(host) });
  const cli = await CliHost.set(cluster);
  await using _agent = await HostProcess.spawn(host, ["/usr/local/bin/virtxd", "--network-agent"]);
  await installGuestImage(host, "/vms/ds/guest.qcow2");
  await cluster.daemon(1).json("POST", "/images", { name: "tiny-linux", from: "/vms/ds/guest.qcow2" });
  await cli.must(`set -e; ip link add br1 up type bridge
    virtx network create blue --user crimson-ci
    virtx network create crimson --user crimson-ci
    virtx firewall create crimson --in tcp:22 --tag team=crimson
    virtx firewall create web --in tcp:443@network:crimson
    mkdir /var/tmp/files; echo 'three orders' >/var/tmp/files/orders.txt
    mke2fs -q -t ext4 -d /var/tmp/files /vms/ds/files.raw 16M
    virtx vm create files --memory 64MiB --disk path=/vms/ds/files.raw --net bridge=br0 --custom team=blue`);
  const vmOf = async (name: string) => JSON.parse(await cli.must(`virtx vm get ${name} -o json`));
  const nicsOf = async (name: string) => await cli.must(`virsh domiflist ${(await vmOf(name)).uuid}`);
  const seed = async () => {
    const { uuid } = await vmOf("shop");
    return await cli.must(`strings $(virsh domblklist ${uuid} | awk '/sdz|hdz|vdz/ { print $2 }')`);
  };

  await using browser = await Browser.start();
  const signedIn = async (token: string): Promise<PageJobs> => {
    const page = await (await browser.person(`https://${host.address}:8080`)).newPage();
    page.setDefaultTimeout(PATIENCE_MS);
    await page.goto("/");
    await signIn(page, token);
    return new PageJobs(t, browser, page);
  };
  const admin = await signedIn((await cli.must("virtx token create ada --role admin")).trim());
  let token = "";
  await admin.job(
    "an administrator grants networks, and no bridge by default",
    "/ui/access/tokens",
    async () => {
      await admin.press("Create token");
      await admin.fill({ "Name": "blue", "Role": "operator", "Only VMs with this tag": "team=blue" });
      assert.match((await admin.command()).join(" "), /--net none/);
      await admin.submit({
        "Disk quota": "2 GiB",
        "Hide all other VMs": true,
        "Networks and bridges": "blue\nbridge=br1",
        "Only these firewall groups": "web",
        "Allow file restores": true,
      }, "team-grant");
      token = await admin.page.locator("dialog samp").innerText();
    },
  );
  await admin.page.context().close();
  const ui = await signedIn(token);
  const { page } = ui;
  const networks = (form: "dialog" | "main") =>
    page.getByRole(form).getByLabel("Network", { exact: true }).locator("option").allInnerTexts();

  await ui.job("it launches a VM with a password, on a granted bridge", "/ui/vms/new", async () => {
    await ui.press(/^Launch/);
    await ui.fill({ Name: "shop", Password: "s3cret #1", vCPUs: "1", Memory: "128 MiB", Disk: "200 GiB" });
    assert.deepEqual(await networks("dialog"), ["blue", "Bridge br1"]);
    await sees(page, "Disk quota exceeded: 200 GiB requested, 1.98 GiB of 2 GiB left");
    const words = await ui.submit({ Disk: "512 MiB", Network: "bridge=br1" }, "team-launch");
    assert.doesNotMatch(words.join(" "), /s3cret/);
    await button(page, "Shut down").waitFor();
    assert.match(await seed(), /"password":"s3cret #1"/);
    assert.match(await nicsOf("shop"), / br1 /);
  });
  const shop = `/ui/vms/${(await vmOf("shop")).uuid}`;

  await ui.job("it is offered and shown only its own", "/ui/vms/new", async () => {
    await page.getByLabel("web", { exact: true }).waitFor();
    assert.deepEqual(await networks("main"), ["Managed network blue", "Bridge br1", "None"]);
    await ui.fill({ Network: "bridge=br1", Password: "x" }, page.locator("main"));
    await ui.look("team-new-vm");
    const screens = {
      "/ui/networks/list": "Overlay",
      "/ui/networks/firewall": "hidden",
      [`/ui/hosts/${cluster.uuid(1)}`]: "br1",
      [`${shop}/options`]: "CPU type",
    };
    for (const [path, text] of Object.entries(screens)) {
      await page.goto(path);
      await sees(page, text);
      await ui.settled();
      assert.doesNotMatch(await page.content(), /crimson|CPU weight|Back up every/, path);
      assert.deepEqual(await page.getByRole("alert").allInnerTexts(), [], path);
    }
  });

  await ui.job("it changes the password", `${shop}/cloud-init`, async () => {
    await page.getByLabel("New password").fill("an0ther");
    await ui.look("team-password");
    await button(page, "Save changes").click();
    await sees(page, "shop was changed");
  });

  await ui.job(
    "it backs the running VM up within its quota, and restores it",
    `${shop}/backups`,
    async () => {
      await ui.does("Back up now");
      await sees(page, "counts towards the quota");
      await ui.look("team-backups");
      await ui.does(/^Restore shop/, {
        "Power it off if it runs, and start it afterwards": true,
        "Type “shop” to confirm": "shop",
      });
      assert.match(await seed(), /"password":"an0ther"/);
      await page.goto("/ui/");
      await sees(page, /, backups [\d.]+ MiB/);
      await page.goto(`${shop}/backups`);
      await ui.does(/^Delete shop/);
      await sees(page, "No backups yet");
    },
  );

  const files = `/ui/vms/${(await vmOf("files")).uuid}/backups`;
  await ui.job("a restored copy of a VM on the hosts' LAN gets a granted network", files, async () => {
    await ui.does("Back up now");
    await ui.does(
      /^Restore as new/,
      { "Name of the new VM": "files2", "Network for “br0”": "managed=blue" },
      "team-restore",
    );
    assert.match(await nicsOf("files2"), / vtx\.blue /);
  });

  await ui.job("it restores one file", files, async () => {
    await ui.press(/^Files files/);
    page.setDefaultTimeout(APPLIANCE_MS);
    const [download] = await Promise.all([
      page.waitForEvent("download"),
      page.getByRole("link", { name: "Download orders.txt" }).click(),
    ]);
    assert.equal(await Deno.readTextFile(await download.path()), "three orders\n");
  });
});
