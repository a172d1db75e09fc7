// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { HostProcess } from "../../scripts/lab/host_process.ts";
import { until } from "../../scripts/lab/until.ts";
import { signIn } from "../lab/support/browser.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { PageJobs } from "../lab/support/page_jobs.ts";
import { linkedPaths, pageLab, sees } from "../lab/support/page_lab.ts";
import { addressTowards, SMTP_LOGIN, SmtpServer } from "../support/smtp_server.ts";
import { TempDir } from "../support/temp_dir.ts";

const PATIENCE_MS = 180_000;

Deno.test("an administrator does the cluster-wide jobs in the web UI", async (t) => {
  await using lab = await pageLab(2);
  await using dir = await TempDir.create();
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
  await using agents = new AsyncDisposableStack();
  for (const host of [cluster.host(1), cluster.host(2)]) {
    // These hosts have no systemd that would start the network agent.
    await host.exec(["mkdir", "-p", "/run/virtxd-network", "/var/lib/virtxd-network"]);
    agents.use(await HostProcess.spawn(host, ["/usr/local/bin/virtxd", "--network-agent"]));
  }
  const address = await addressTowards(cluster.host(1).address), hooks: string[] = [];
  const disk = new Uint8Array(2 ** 20).fill(7);
  disk.set([0x55, 0xaa], 510);
  await using web = Deno.serve({ hostname: address, port: 0, onListen() {} }, async (request) => {
    if (request.method !== "POST") return new Response(disk);
    hooks.push(await request.text());
    return new Response();
  });
  const site = `http://${address}:${web.addr.port}`;
  for (const vm of ["shop --custom env=prod", "scratch"]) {
    await cli.must(`virtx vm create --memory 64MiB --disk size=8MiB --host virt1 --name ${vm}`);
  }

  await ui.job("pools: free space, add, check, remove", "/ui/storage", async () => {
    const path = "/vms/ds/fast", hosts = [cluster.host(1), cluster.host(2)];
    await sees(page, /iB free of .*iB/);
    await ui.press("Add pool");
    await ui.fill({ Type: "lvm" });
    await isRefused(/Required/);
    await ui.fill({ "Type": "files", "Mount point": path });
    await isRefused(/its check has failed/);
    await ui.look("pool-refused");
    await cli.must(`mkdir -p /vms/export ${path}`);
    for (const host of hosts) await host.exec(["mount", "--bind", "/vms/export", path]);
    await ui.submit();
    await page.keyboard.press("Escape");
    await does(`Check ${path}`);
    assert.equal(await dialog.getByText("Passed").count(), 2);
    await ui.look("pool-check");
    await ui.press("Close");
    await does("Allow LUNs", { "WWN or pattern": "600a0980*" });
    assert.equal((await api("GET /devices/allowed")).items.length, 1);
    for (const host of hosts) await host.exec(["umount", "--lazy", path]);
    // Only a pool that was added is missed.
    await sees(page, "Not mounted on virt1, virt2");
    await ui.look("pools");
    await does(`Remove ${path}`);
    await until(
      "the pool to go",
      async () => (await api("GET /storage", { query: { path } })).items.length === 0 || undefined,
      PATIENCE_MS,
    );
    await does(/^Forbid/);
    assert.deepEqual((await api("GET /devices/allowed")).items, []);
  });

  await ui.job("images: upload an ISO and a disk, add by URL, delete", "/ui/storage/images", async () => {
    const iso = new Uint8Array(2 ** 20), Checksum = createHash("sha256").update(disk).digest("hex");
    iso.set(new TextEncoder().encode("\x01CD001\x01"), 32_768);
    await Deno.writeFile(dir.at("Ada's tools.iso"), iso);
    await Deno.writeFile(dir.at("disk.raw"), disk);
    const words = await does("Upload image or ISO", { File: dir.at("Ada's tools.iso") }, "image-upload");
    assert.deepEqual(words, ["image", "add", "Ada-s-tools", "./Ada's tools.iso"]);
    await ui.press("Upload image or ISO");
    await ui.fill({ File: dir.at("disk.raw"), Name: "tiny-linux" });
    await isRefused(/taken by another image/);
    await ui.submit({ Name: "base", Checksum });
    await does("Add image from URL", { Name: "cloud", URL: `${site}/cloud.raw`, Checksum }, "image-url");
    const kinds = (await api("GET /images")).items.map(({ name, iso }) => [name, !!iso]).sort();
    assert.deepEqual(kinds, [
      ["Ada-s-tools", true],
      ["base", false],
      ["cloud", false],
      ["tiny-linux", false],
    ]);
    await ui.look("images");
    await ui.press("Delete base");
    assert.ok(await dialog.locator("[type=submit]").isDisabled());
    await ui.submit(typed("base"), "image-delete");
    assert.deepEqual(names(await api("GET /images")), ["Ada-s-tools", "cloud", "tiny-linux"]);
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
    const create = await does("Add backup job", {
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
    const meanwhile = ["backup", "job", "set", "nightly", "--max-hosts", "1"];
    await replay(meanwhile);
    await isRefused(/Someone else has changed this/);
    await ui.press("Cancel");
    const edit = await does("Edit nightly", { "Keep weekly": "", "Excluded VMs": "scratch" });
    const edited = {
      ...made,
      maxhosts: 1,
      keep: { daily: 7, weekly: 0 },
      exclude: [await lab.uuidOf("scratch")],
    };
    assert.deepEqual(await job(), edited);
    await does("Delete nightly");
    assert.deepEqual(names(await api("GET /backup-jobs")), []);
    await replay(create, meanwhile, edit);
    assert.deepEqual(await job(), edited);
    await page.reload();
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

  await ui.job("networks: an overlay, a bridge and a VLAN", "/ui/networks", async () => {
    const all = async () => (await api("GET /networks")).items.map((one) => ({ ...one, id: 0 }));
    const commands = [
      await does("Add network", {
        "Name": "lan",
        "IPv4 subnet": "10.77.0.0/24",
        "IPv6 subnet": "fd77::/64",
        "Reach the internet through NAT": false,
      }),
      await does("Add network", { Name: "office", Type: "bridge", Bridge: "br0" }),
    ];
    await does("Check lan");
    await sees(page, "lan works on 2 hosts.");
    await ui.press("Add network");
    await ui.fill({ "Name": "dmz", "Type": "vlan", "Uplink": "eno99", "VLAN ID": "20" });
    await sees(dialog, "there is no device eno99");
    commands.push(await ui.submit({ Uplink: "br0" }, "network-form"));
    commands.push(await does("Edit lan", { "Scoped tokens that may use it": "blue*, ci" }, "network-edit"));
    const made = await all();
    assert.partialDeepStrictEqual(made, [
      { name: "dmz", driver: "vlan", vlan: 20, uplink: "br0" },
      { name: "lan", driver: "overlay", subnet: "10.77.0.0/24", nat: false, users: ["blue*", "ci"] },
      { name: "office", driver: "bridge", uplink: "br0" },
    ]);
    for (const { name } of made) await does(`Delete ${name}`);
    await replay(...commands);
    assert.deepEqual(await all(), made);
    await cli.must("virtx network delete dmz && virtx vm update shop --net lan");
    await page.reload();
    await ui.press("Addresses lan");
    await sees(page.getByRole("row", { name: "shop" }), "10.77.0.");
    await ui.look("networks");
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
      };
      assert.deepEqual(await scope(), expected);

      for (
        const [secret, offered] of [
          [token, ["Upload image or ISO"]],
          [await lab.tokenOf("eve", "viewer"), ["Explain a connection"]],
        ] as const
      ) {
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
      groups: [{ name: "green", role: "operator", scope: { name: "green*", limits: { disk: 2 ** 20 } } }],
    });
    await ui.look("sso");
    await does("Remove green");
    assert.deepEqual((await api("GET /oidc")).groups, []);
    await does("Remove provider");
    await assert.rejects(api("GET /oidc"), /no OpenID Connect/);
  });

  await ui.job("notifications: by mail and by webhook", "/ui/settings/notifications", async () => {
    await using smtp = await SmtpServer.start({ address });
    const rare = { "Only these problem codes": "ha_*" };
    await does("Add notification target", {
      "Name": "ops",
      "Mail server": smtp.url,
      "Recipients": "a@example.org, b@example.org",
      "User": SMTP_LOGIN.user,
      "Password": SMTP_LOGIN.password,
      "CA certificate": smtp.ca,
      ...rare,
    }, "notify-form");
    await does("Test ops");
    assert.partialDeepStrictEqual(smtp.mails, [{ to: ["a@example.org", "b@example.org"], isLoggedIn: true }]);
    const edit = await does("Edit ops", {
      "Recipients": "c@example.org",
      "Send": "Critical only",
      "Except these codes": "backup_*, host_*",
    }, "notify-edit");
    const edited = [{ severity: "critical", only: ["ha_*"], except: ["backup_*", "host_*"] }];
    assert.partialDeepStrictEqual((await api("GET /notify/targets")).items, edited);
    await replay(["notify", "update", "ops", "--except", "none"], edit);
    assert.partialDeepStrictEqual((await api("GET /notify/targets")).items, edited);
    await does("Test ops");
    assert.partialDeepStrictEqual(smtp.mails.at(-1), { to: ["c@example.org"], isLoggedIn: true });
    const webhook = { Name: "pager", Type: "webhook", URL: `${site}/hook`, ...rare };
    assert.doesNotMatch(`${await does("Add notification target", webhook)}`, /hook/);
    assert.match(await dialog.locator("samp").innerText(), /^\S{20,}$/);
    await ui.press("Close");
    await does("Test pager");
    assert.equal(hooks.length, 1);
    await ui.look("notifications");
    await does("Delete ops");
    assert.deepEqual(names(await api("GET /notify/targets")), ["pager"]);
  });

  await ui.job("presets and secrets", "/ui/settings/presets", async () => {
    await ui.press("Add preset");
    await ui.rows("disk", [{ Size: "8" }, { Size: "8 GB" }]);
    await ui.rows("NIC", [{ Network: "Bridge br0" }]);
    const create = await ui.submit({ Name: "small", vCPUs: "2", Memory: "1GiB" }, "preset-form");
    await replay([...create, "--tpm"]);
    const flags = async () => (await api("GET /defaults")).presets[0]?.flags, before = await flags();
    await does("Edit small", { vCPUs: "4" });
    assert.deepEqual(await flags(), { ...before, cpus: ["4"], disk: ["size=8GiB", "size=8GiB"] });
    await ui.look("presets");
    await does("Delete small");
    assert.equal(await flags(), undefined);

    await page.getByRole("link", { name: "Secrets" }).click();
    await does(
      "Add secret",
      { Name: "san", Portal: address, User: "virtx", Password: "correct-horse-16" },
      "secret-form",
    );
    await does("Add secret", { Name: "seed", Type: "document", Document: "#cloud-config\n" });
    await does("Replace san", { User: "other", Password: "battery-staple-1" });
    await ui.look("secrets");
    assert.partialDeepStrictEqual((await api("GET /secrets")).items, [
      { name: "san", chap: { user: "other" } },
      { name: "seed", cloud_init: true },
    ]);
    await does("Delete san");
    assert.ok(!names(await api("GET /secrets")).includes("san"));
  });

  await ui.job("navigation: a phone and the palette reach everything", "/ui/", async () => {
    await page.setViewportSize({ width: 375, height: 740 });
    await page.getByRole("link", { name: "More" }).click();
    await sees(page, "Pools · Images · Trash");
    await ui.look("more");
    await page.keyboard.press("Control+k");
    const wanted = {
      "backup": "Add backup job",
      "iso": "Upload image or ISO",
      "vlan": "Add network",
      "oidc": "Access: Single sign-on",
      "new token": "Create token",
    };
    for (const [text, title] of Object.entries(wanted)) {
      await page.getByRole("dialog").getByRole("combobox").fill(text);
      await sees(dialog, title);
    }
    await page.keyboard.press("Enter");
    await sees(dialog, "Create a token");
  });
});
