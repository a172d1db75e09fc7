// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Secret, TOTP } from "otpauth";
import { DiskBus, DiskDevice } from "../../../../lib/model/enums.ts";
import { within } from "../../../../scripts/lab/until.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { emptyIso } from "../../../support/imports/samples.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { disk, SMALL_VMDEF } from "../../../support/vmdef_examples.ts";
import { CliHost } from "../../support/cli_host.ts";
import { openScreen } from "../../support/page_console.ts";
import { PageJobs } from "../../support/page_jobs.ts";
import { button, pageLab, sees } from "../../support/page_lab.ts";

const PASSWORD = "correct horse battery";

Deno.test("an administrator makes a team, whose members share an ISO and one quota", async (t) => {
  const step = dependentSteps(t);
  await using lab = await pageLab(2);
  const root = await CliHost.set(lab.cluster);
  const admin = new PageJobs(t, lab.browser, await lab.signedIn(1, "root", "admin"));
  const members: PageJobs[] = [];
  const member = (at: number) => members[at] ?? assert.fail();

  await step("the team is created, and two people enrol at different hosts", async () => {
    await admin.page.goto("/ui/access/teams");
    await admin.does("Create team", { "Name": "blue", "VM quota": "3" }, "team-create");
    for (const [at, name] of ["ada", "bob"].entries()) {
      await admin.page.goto("/ui/access/users");
      await admin.does("Invite user", { Name: name, Role: "operator", Team: "blue" }, "team-invite");
      const { hash } = new URL(await admin.page.locator("dialog samp").innerText());
      const page = await lab.visit(at + 1);
      await page.goto(`/ui/${hash}`);
      const seed = await page.locator("samp").getByText(/^[A-Z2-7]{32}$/).innerText();
      await page.getByLabel("Password", { exact: true }).fill(PASSWORD);
      await page.getByLabel("Password again").fill(PASSWORD);
      await page.getByLabel("Code", { exact: true }).fill(
        new TOTP({ secret: Secret.fromBase32(seed) }).generate(),
      );
      await button(page, "Set up account").click();
      await button(page, "I have saved them").click();
      await sees(page, `${name} · operator`);
      members.push(new PageJobs(t, lab.browser, page));
    }
    await admin.page.goto("/ui/access/teams");
    await sees(admin.page, "ada, bob");
    await admin.look("teams");
  });

  await step("the form of a team says that a change widens its rights", async () => {
    await admin.press("Edit blue");
    await admin.page.getByRole("dialog").getByLabel("Allow every bridge").check();
    await sees(admin.page, /"blue" may connect VMs to every bridge/);
    await admin.page.getByRole("list", { name: "Effects" }).scrollIntoViewIfNeeded();
    await admin.look("team-widening");
    await button(admin.page, "Cancel").click();
  });

  await step("one uploads an ISO, and the other has it", async () => {
    const { page } = member(0);
    await page.goto("/ui/storage/images");
    await member(0).press("Upload image or ISO");
    const file = { name: "tools.iso", mimeType: "application/octet-stream", buffer: Buffer.from(emptyIso()) };
    await page.getByRole("dialog").getByLabel("File", { exact: true }).setInputFiles(file);
    await member(0).submit();
    await member(1).page.goto("/ui/storage/images");
    await sees(member(1).page, "by team blue");
  });

  await step("of eight VMs that both ask for at once, at two hosts, the team gets three", async () => {
    const { iso: path = "" } = (await lab.api("GET /images")).items.find(({ iso }) => iso) ?? {};
    const iso = disk(path, { device: DiskDevice.cdrom, bus: DiskBus.sata });
    const create = ({ page }: PageJobs, name: string) => {
      const osdisk = diskAt(`/vms/ds/${name}.qcow2`, { size: 1 });
      // They have one name, and the requests at virt1 are forwarded.
      const vmdef = { ...SMALL_VMDEF, name: "twin", osdisk, disks: [iso] };
      const body = JSON.stringify({ vmdef, host: lab.cluster.uuid(2) });
      return page.evaluate(async (body) => {
        const headers = { "content-type": "application/json" };
        const response = await fetch("/vms?duplicate_name=allow", { method: "POST", headers, body });
        return response.ok ? "created" : (await response.json()).code;
      }, body);
    };
    const outcomes = await Promise.all(
      members.flatMap((one, at) => [0, 1, 2, 3].map((number) => create(one, `vm${at}${number}`))),
    );
    assert.deepEqual(outcomes.sort(), [...Array(3).fill("created"), ...Array(5).fill("limit_exceeded")]);
    await root.shows("virtx quota --of-team blue", /3 of 3/);
  });

  await step("the preview of a hand-over names the quota that it exceeds", async () => {
    await root.must("virtx vm create --name gift --memory 64MiB --disk size=1MiB --host virt1 --start");
    await admin.page.goto("/ui/access/teams");
    await admin.press("Hand over VMs blue");
    await admin.fill({ VMs: "gift" });
    await sees(admin.page, /4 of 3 VMs/);
    await sees(admin.page, /"blue" gains access to VM gift/);
    await admin.submit({}, "team-hand-over");
    await root.shows("virtx quota --of-team blue", /4 of 3/);
  });

  await step("removing a member closes that member's console within 5 s, and no other", async () => {
    const uuid = await lab.uuidOf("gift");
    const ada = await openScreen(member(0).page, uuid);
    const bob = await openScreen(member(1).page, uuid);
    await admin.page.goto("/ui/access/users");
    await admin.press("Delete bob");
    await admin.settled();
    // The time includes the request, and virt2 has to learn of it from virt1.
    await within(5_000, "the end of the console", Promise.all([admin.submit(), bob.closed()]));
    assert.ok(ada.isOpen());
  });
});
