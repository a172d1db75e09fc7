// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { HostProcess } from "../../../../scripts/lab/host_process.ts";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { PageJobs } from "../../../lab/support/page_jobs.ts";
import { pageLab, sees } from "../../../lab/support/page_lab.ts";
import { CREATE } from "../../support/desk.ts";

Deno.test("the web UI shows the firewall that is in force, and publishes a port", async (t) => {
  await using lab = await pageLab(1);
  const cli = await CliHost.set(lab.cluster);
  await using _agent = await HostProcess.spawn(cli.host, ["/usr/local/bin/virtxd", "--network-agent"]);
  const page = await lab.signedIn(1, "ada", "admin");
  const ui = new PageJobs(t, lab.browser, page);
  const dialog = page.getByRole("dialog");
  await cli.must("virtx network create lan --subnet 10.77.0.0/24");
  const web = (await cli.must(`${CREATE} web1 --net lan,ip=10.77.0.9 --custom role=web --start -q`)).trim();
  await cli.must(`${CREATE} db1 --net bridge=br0 --custom role=web`);

  await ui.job("an address set", "/ui/networks/address-sets", async () => {
    await ui.does("Add address set", { Name: "office", Addresses: "192.0.2.0/24\n2001:db8::/48" });
    await sees(page, "2001:db8::/48");
  });

  await ui.job("a group names the NIC that it cannot filter", "/ui/networks/firewall", async () => {
    await ui.press("Add firewall group");
    await ui.fill({ "Name": "web", "Apply to VMs with these tags": "role=web" });
    await ui.rows("inbound rule", [
      { Ports: "443" },
      { Ports: "22", From: "Address set", Which: "office", Comment: "admins" },
      { Action: "Reject", Ports: "25" },
    ]);
    await sees(dialog, /db1 is on br0, where firewall group web cannot filter it/);
    await ui.submit({}, "firewall-unfiltered");
    await ui.press("Status web");
    await sees(page.getByRole("row", { name: "db1" }), "Not filtered");
    await ui.look("firewall-status");
  });

  await ui.job("a forward", "/ui/networks/forwards", async () => {
    const words = await ui.does("Add port forward", {
      "Port or range": "2222",
      "Target VM": "web1",
      "Target port": "22",
    }, "forward-form");
    assert.equal(words.join(" "), "network forward create lan tcp:2222 web1:22");
    await sees(page, /10.77.0.9/);
    await ui.look("forwards");
  });

  await ui.job("blocked connections", "/ui/networks/firewall", async () => {
    assert.deepEqual(await ui.does("End blocked connections", {}), ["firewall", "disconnect"]);
    await sees(page, /Ended 0 connections/);
  });

  await ui.job("a NAT address", "/ui/networks", async () => {
    await ui.does("Edit lan", { "Source addresses for NAT": cli.host.address });
    await cli.shows("nft list ruleset", RegExp(`snat ip to ${cli.host.address}`));
  });

  await ui.job("an explanation", "/ui/networks/firewall", async () => {
    await ui.does("Explain a connection", {
      Source: "192.0.2.7",
      Destination: cli.host.address,
      Port: "2222",
    });
    await sees(dialog, /inbound rule tcp:22@set:office of web1/);
    await ui.look("firewall-explain");
  });

  await cli.sh("busybox nc -w 1 10.77.0.9 25");
  await ui.job("a VM's rules and log", `/ui/vms/${web}/firewall`, async () => {
    await sees(page, "web (tag role=web)");
    await sees(page, "Inbound, rejected");
    await ui.look("vm-firewall");
  });
});
