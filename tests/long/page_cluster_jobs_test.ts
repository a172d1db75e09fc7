// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { until } from "../../scripts/lab/until.ts";
import { signIn } from "../lab/support/browser.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { Lun } from "../lab/support/lun.ts";
import { PageJobs } from "../lab/support/page_jobs.ts";
import { linkedPaths, pageLab, sees } from "../lab/support/page_lab.ts";
import { BMC_PASSWORD, BMC_USER } from "../support/bmc.ts";
import { sampleOf } from "../support/walk_length.ts";
import { startBmc } from "./support/lab_bmc.ts";

const PATIENCE_MS = 180_000;

Deno.test("an administrator does the cluster-wide jobs in the web UI", async (t) => {
  await using lun = await Lun.create(8, "naa.600140500000000000000000000000c3");
  await using lab = await pageLab(2);
  const { cluster } = lab, cli = await CliHost.set(cluster), page = await lab.signedIn(1, "ada", "admin");
  const ui = new PageJobs(t, lab.browser, page), dialog = page.getByRole("dialog");
  const { api } = lab, does = ui.does.bind(ui), isRefused = ui.isRefused.bind(ui);
  const names = ({ items }: { readonly items: readonly { readonly name: string }[] }): string[] =>
    items.map(({ name }) => name).sort();
  const typed = (name: string): Record<string, string> => ({ [`Type “${name}” to confirm`]: name });
  /** Runs the commands that the forms have shown. */
  const replay = async (...commands: (readonly string[])[]): Promise<void> => {
    for (const words of commands) await cli.host.exec(["virtx", ...words], { timeoutMs: PATIENCE_MS });
  };
  for (const vm of ["shop --custom env=prod", "scratch"]) {
    await cli.must(`virtx vm create --memory 64MiB --disk size=8MiB --host virt1 --name ${vm}`);
  }

  await ui.job("images: one is only deleted after its name is typed", "/ui/storage/images", async () => {
    await ui.press("Delete tiny-linux");
    assert.ok(await dialog.locator("[type=submit]").isDisabled());
    await ui.submit(typed("tiny-linux"), "image-delete");
    assert.deepEqual(names(await api("GET /images")), []);
  });

  await ui.job("backups: a nightly job with an off-site target", "/ui/backups/targets", async () => {
    await ui.press("Add backup target");
    await ui.fill({
      "Name": "far",
      "Repository": "s3:",
      "Secret key": "dropped",
      "Encryption password": "horse 16",
      "Repeat the password": "horse",
    });
    await sees(dialog, "The passwords do not match");
    const words = await ui.submit({
      "Repository": "/vms/far",
      "Repeat the password": "horse 16",
      "Keep daily": "30",
    }, "target-form");
    assert.equal(words.join(" "), "backup target add far /vms/far --keep-daily 30");
    await does("Edit far", { "Keep monthly": "6" });
    assert.deepEqual((await api("GET /backup-targets")).items[0]?.keep, { daily: 30, monthly: 6 });

    await page.getByRole("link", { name: "Jobs", exact: true }).click();
    await sees(page, "No job backs up scratch and shop.");
    const job = async () => ({
      ...(await api("GET /backup-jobs")).items[0],
      since: 0,
      requested: 0,
      next: 0,
    });
    await does("Add backup job", {
      "Name": "nightly",
      "With tag": "env=prod",
      "On host": "virt1",
      "Repeat": "Custom",
      "Cron expression": "mon-fri 21:00",
      "Time zone": "Europe/Berlin",
      "Keep weekly": "4",
      "Off-site target": "far",
    }, "job-form");
    const made = await job();
    assert.partialDeepStrictEqual(made, {
      vms: 1,
      schedule: "mon-fri 21:00",
      timezone: "Europe/Berlin",
      keep: { daily: 7, weekly: 4 },
    });
    await ui.press("Edit nightly");
    await ui.fill({ At: "03:00" });
    await ui.settled(); // a later dry run would refuse the form before it is sent
    const meanwhile = ["backup", "job", "set", "nightly", "--max-hosts", "1"];
    await replay(meanwhile);
    await isRefused(/Someone else has changed this/);
    await ui.press("Cancel");
    await does("Edit nightly", { "Keep weekly": "", "Excluded VMs": "scratch" });
    const edited = {
      ...made,
      maxhosts: 1,
      keep: { daily: 7, weekly: 0 },
      exclude: [await lab.uuidOf("scratch")],
    };
    assert.deepEqual(await job(), edited);
    await does("Run nightly");
    await ui.look("jobs");
    const offsite = async () => (await api("GET /backup-targets/{name}/backups", { name: "far" })).items[0];
    const { name, vmname } = await until("the upload", offsite, PATIENCE_MS, 10_000);
    assert.equal(vmname, "shop");
    await does("Delete nightly");

    await cli.must(`virtx backup delete shop ${name} --yes`);
    await page.getByRole("link", { name: "Off-site targets" }).click();
    await does("Check far");
    await ui.press("Browse far");
    await does(`Fetch shop ${name}`);
    assert.deepEqual(names(await api("GET /backups")), [name]);
    await ui.look("targets");
    await does(`Delete shop ${name}`, typed("shop"));
    assert.equal(await offsite(), undefined);
    await does("Remove far", typed("far"));
    assert.deepEqual(names(await api("GET /backup-targets")), []);
  });

  await ui.job("trash: restore, delete, empty", "/ui/", async () => {
    const { def } = await lab.vm("scratch");
    await cli.must(
      "for vm in old older; do virtx vm create --name $vm --custom team=$vm --memory 64MiB --disk size=8MiB; done",
    );
    await cli.must("virtx vm backup old && virtx vm delete scratch old older --storage --yes");
    await page.goto("/ui/storage/trash");
    await ui.look("trash");
    const team = await lab.visit(1);
    await signIn(team, (await cli.must("virtx token create old --role operator --custom team=old")).trim());
    await team.goto("/ui/storage/trash");
    await team.getByRole("button", { name: "Restore old", exact: true }).waitFor();
    assert.equal(await team.locator("main button:not(.tabs *)").count(), 1);
    await team.context().close();
    await does("Restore scratch", {}, "trash-restore");
    assert.deepEqual((await lab.vm("scratch")).def, def);
    await does("Delete old", typed("old"));
    assert.deepEqual(names(await api("GET /trash")), ["older"]);
    await does("Empty trash", typed("empty"));
    assert.deepEqual(names(await api("GET /trash")), []);
  });

  await ui.job("firewall: rules for the VMs with a tag", "/ui/networks/firewall", async () => {
    await ui.press("Add firewall group");
    await ui.fill({ "Name": "web", "Apply to VMs with these tags": "env=prod" });
    await ui.rows("inbound rule", [{ Ports: "http" }]);
    await sees(dialog, "Rule 1 needs ports");
    await ui.rows("inbound rule", [{ Ports: "80, 443" }, { Protocol: "icmp" }]);
    await sees(dialog, "1 VM matches: shop");
    const create = await ui.submit({}, "firewall-form"), tag = `team=it's "$(a b)" <i>`;
    await ui.press("Edit web");
    await ui.press("Remove inbound rule 2");
    await ui.rows("outbound rule", [{ Protocol: "udp", Ports: "53", To: "address", Address: "10.0.0.0/8" }]);
    const edit = await ui.submit({ "Apply to VMs with these tags": tag });
    const rules = [
      { direction: "in", protocol: "tcp", ports: ["80", "443"] },
      { direction: "out", protocol: "udp", ports: ["53"], remote: "10.0.0.0/8" },
    ];
    const expected = { items: [{ name: "web", rules, tags: [tag] }] };
    assert.deepEqual(await api("GET /firewalls"), expected);
    await sees(page, tag);
    await ui.look("firewalls");
    await does("Delete web");
    await replay(create, edit);
    assert.deepEqual(await api("GET /firewalls"), expected);
  });

  await ui.job(
    "tokens: a scope with quotas, what it is offered, and the audit log",
    "/ui/access",
    async () => {
      const create = await does("Create token", {
        "Name": "blue",
        "Role": "operator",
        "Only on these hosts": "virt1",
        "Only VMs with this tag": "team=blue",
        "VM quota": "3",
        "Memory quota": "2 GiB",
      }, "token-form");
      const token = await dialog.locator("samp").innerText();
      await ui.look("token-secret");
      await ui.press("Close");
      await ui.look("tokens");
      assert.ok(!(await page.content()).includes(token));
      const scope = async () => (await api("GET /tokens")).items.find(({ name }) => name === "blue")?.scope;
      const expected = {
        custom: { name: "team", value: "blue" },
        hosts: [cluster.uuid(1)],
        limits: { vms: 3, memory: 2_048 },
        networks: [],
        firewalls: [],
        private: true,
      };
      assert.deepEqual(await scope(), expected);

      const users = [
        [token, ["Upload image or ISO"]],
        [await lab.tokenOf("eve", "viewer"), ["Explain a connection"]],
      ] as const;
      for (const [secret, offered] of sampleOf(users, 1)) {
        const other = await lab.visit(1), buttons: string[] = [], paths = new Set(["/ui/more"]);
        await signIn(other, secret);
        for (const path of paths) {
          await other.goto(path);
          await new PageJobs(t, lab.browser, other).settled();
          assert.deepEqual(await other.getByRole("alert").allInnerTexts(), [], path);
          for (const linked of await linkedPaths(other)) paths.add(linked);
          buttons.push(...await other.locator("main button").allInnerTexts());
        }
        assert.ok(paths.has("/ui/storage/trash") && !paths.has("/ui/access"));
        // These two only show details, and are there if earlier steps have left their rows.
        assert.deepEqual(buttons.filter((text) => !["Addresses", "Status"].includes(text)), offered);
        await other.context().close();
      }

      await does("Revoke blue");
      assert.equal(await scope(), undefined);
      await replay(create);
      assert.deepEqual(await scope(), expected);
      await page.reload();
      const edit = await does("Edit blue", { "VM quota": "5", "Only on these hosts": "" }, "token-edit");
      const edited = { custom: expected.custom, limits: { vms: 5, memory: 2_048 }, networks: [] };
      assert.deepEqual(await scope(), edited);
      await replay(["token", "update", "blue", "--max-vcpus", "1"], edit);
      assert.deepEqual(await scope(), edited);
      await page.getByRole("link", { name: "Audit log" }).click();
      await page.getByLabel("User").fill("ada");
      await page.getByRole("row", { name: /Revoke token blue ada .*Done virt1/ }).first().waitFor();
      await ui.look("audit");
    },
  );

  await ui.job("tokens: a private scope with grants", "/ui/access/tokens", async () => {
    await does("Create token", {
      "Name": "hidden",
      "Role": "operator",
      "Only VMs with this tag": "team=blue",
      "Networks and bridges": "bridge=br0",
      "Only these firewall groups": "web",
      "Allow file restores": true,
    });
    assert.partialDeepStrictEqual(
      (await api("GET /tokens")).items.find(({ name }) => name === "hidden")?.scope,
      {
        private: true,
        networks: ["bridge=br0"],
        firewalls: ["web"],
        file_restore: true,
      },
    );
  });

  await ui.job("single sign-on: a provider and a scoped group", "/ui/access/sso", async () => {
    const issuer = "http://127.0.0.1:8900/realms/main", keys = `${issuer}/keys`, admin = "cn=ops,dc=example";
    await does(
      "Set up single sign-on",
      { "Issuer URL": issuer, "JWKS URL": keys, "Admins": admin },
      "sso-form",
    );
    await does("Add scoped group", { "Name": "green", "Only VMs with this name": "green*" }, "sso-group");
    await ui.press("Edit green");
    await cli.must("virtx oidc group set green --vms 'green*' --max-vms 2");
    await isRefused(/Someone else has changed this/);
    await page.reload();
    await does("Edit green", { "VM quota": "", "Disk quota": "1TiB" });
    await does("Edit provider", { "Viewers": "staff\nDomain Users", "Client secret": "s3cret" });
    assert.equal((await api("GET /oidc/client")).confidential, true);
    assert.deepEqual(await api("GET /oidc"), {
      issuer,
      keys,
      client: "virtx",
      claim: "groups",
      roles: { viewer: ["staff", "Domain Users"], operator: [], admin: [admin] },
      groups: [{
        name: "green",
        role: "operator",
        scope: { name: "green*", limits: { disk: 2 ** 20 }, private: true, networks: [], firewalls: [] },
      }],
    });
    await ui.look("sso");
    await does("Remove green");
    assert.deepEqual((await api("GET /oidc")).groups, []);
    await does("Remove provider");
    await assert.rejects(api("GET /oidc"), /no OpenID Connect/);
  });

  await ui.job("fence devices: one is set, tested and removed", "/ui/ha", async () => {
    await using bmc = await startBmc(cluster.host(2), () => cluster.boot(2));
    const devices = async () => (await api("GET /fence-devices")).items;
    await ui.press("Set device virt2");
    await ui.fill({ Address: bmc.address, User: BMC_USER, Password: BMC_PASSWORD });
    await ui.isRefused(/set it with the fingerprint/);
    const words = await ui.submit({ "Certificate fingerprint": bmc.fingerprint }, "fence-form");
    assert.ok(!words.join().includes(BMC_PASSWORD));
    const [before] = await devices();
    await ui.does("Test device virt2");
    await ui.does("Set device virt2", {
      "Password": BMC_PASSWORD,
      "Power the host on again after fencing": true,
    });
    const after = await devices();
    assert.equal(after[0]?.last?.action, "test");
    assert.deepEqual(after, [{ ...before, last: after[0]?.last, address: bmc.address, poweron: true }]);
    await ui.look("fence-devices");
    await ui.does("Remove device virt2");
    assert.deepEqual(await devices(), []);
  });

  for (const n of [1, 2]) await lun.map(cluster.host(n), "/dev/mapper/data");
  await cli.must(`virtx storage allow ${lun.name}`);

  await ui.job("LUNs: one is assigned and wiped", "/ui/storage", async () => {
    const { path } = lun.device;
    await lun.fill({ partitioned: true });
    await ui.does(`Assign ${path}`, { Host: "virt2" });
    await sees(page, "Only virt2");
    await ui.look("luns");
    await ui.press(`Wipe ${path}`);
    await ui.fill({ "Type “0000c3” to confirm": "0000c3" });
    await ui.isRefused(/it has partitions or LVM volumes/);
    await ui.fill({ "Even if it has partitions": true });
    await ui.look("wipe");
    assert.equal(await lun.filledMiB(), 8);
    await ui.submit();
    assert.equal(await lun.filledMiB(), 0);
    await ui.does(`Assign ${path}`, { Host: "Same as its VM" });
    await cli.shows("virtx storage list", /only its VM's host/);
  });
});
