// SPDX-License-Identifier: GPL-2.0-or-later
/** The most frequent jobs in a real browser, by mouse and by keys, on two secured hosts. */
import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import { Runstate } from "../../lib/model/enums.ts";
import { until } from "../../scripts/lab/until.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { signIn } from "../lab/support/browser.ts";
import { button, editDevices, pageLab, press, rowOf, sees, tabTo } from "../lab/support/page_lab.ts";

/** Waits until the guest's screen is connected, and has something else than black on it. */
async function seesPicture(page: Page): Promise<void> {
  await page.locator("main.open").waitFor();
  const isLit = `(() => {
    const canvas = document.querySelector(".open canvas:not(.last)");
    if (!canvas?.width) return false;
    return canvas.getContext("2d").getImageData(0, 0, canvas.width, 64).data.some((v, at) => at % 4 < 3 && v > 100);
  })()`;
  await until("a picture", async () => await page.evaluate(isLit) || undefined, 120_000, 100);
}

/** Has the guest run a line of its shell, by the serial console on a page. */
async function run(serial: Page, line: string, answer: RegExp): Promise<void> {
  await serial.locator(".xterm").click();
  await serial.keyboard.insertText(`run ${line}`);
  await press(serial, "Enter");
  await sees(serial.locator(".xterm-rows"), answer);
}

Deno.test("a newcomer does all jobs in a browser", async (t) => {
  const step = dependentSteps(t);
  await using lab = await pageLab(2);
  const { browser, cluster } = lab;
  const page = await lab.visit(1);
  const dialog = page.getByRole("dialog");
  const heading = page.locator(".heading");
  const menu = (name: string) =>
    page.getByRole("navigation", { name: "Main navigation" }).getByRole("link", { name }).click();
  const stateOf = async (name: string) => (await lab.vm(name)).runinfo.runstate;

  await step(
    "a wrong token is refused, and the right one is not kept where scripts can read it",
    async () => {
      await page.getByLabel("Token").fill(`vxt_${"0".repeat(12)}_${"0".repeat(64)}`);
      await button(page, "Sign in").click();
      await sees(page, "This token is not valid");
      await browser.inspect(page, "login");
      await signIn(page, await lab.tokenOf("ann", "operator"));
      await sees(page, "Hosts active");
      assert.equal(
        await page.evaluate("document.cookie + localStorage.length + sessionStorage.length"),
        "00",
      );
    },
  );

  await step("mouse: a VM is created and started, after the form has told what is wrong", async () => {
    await page.getByRole("link", { name: "Create", exact: true }).click();
    await sees(page, "Enter a name for the VM");
    assert.equal(await page.locator("[aria-invalid=true]").count(), 0);
    await button(page, "Create VM").click();
    await sees(page, "Required");
    await page.getByLabel("Name").fill("web1");
    await page.getByLabel("Memory").fill("lots");
    await sees(page, "Must be a size");
    await page.getByLabel("Memory").fill("128 MiB");
    await page.getByLabel("Host").selectOption({ label: "virt2" });
    await sees(page, "web1 will be created on virt2");
    await sees(
      page,
      "virtx vm create --name web1 --cpus 1 --memory 128MiB --image tiny-linux --disk size=10GiB --net bridge=br0 --host virt2 --start",
    );
    await browser.inspect(page, "new");
    await button(page, "Create VM").click();
    await sees(heading, "Running");
    assert.equal((await lab.vm("web1")).runinfo.host, cluster.uuid(2));
  });

  const serial = await page.context().newPage();
  await step("the serial console shows what was printed before, and takes input", async () => {
    await serial.goto(`${page.url()}/serial`);
    await sees(serial.locator(".xterm-rows"), "guest up");
    await serial.reload();
    await sees(serial.locator(".xterm-rows"), "guest up");
    await run(serial, "echo $((40 + 2))", /guest ran: 42/);
    await browser.inspect(serial, "serial");
    await run(serial, "cat < /dev/tty1 > /run/typed 2>&1 & echo $((40 + 8))", /guest ran: 48/);
  });

  await step(
    "a second user of the serial console is told, and so is the first when it is taken",
    async () => {
      const second = await page.context().newPage();
      await second.goto(serial.url());
      await button(second, "Take it over").click();
      await sees(serial, "Someone else has taken this console");
      await second.close();
      await button(serial, "Take it over").click();
      await serial.locator("main.open").waitFor();
    },
  );

  const screen = await page.context().newPage();
  await step(
    "mouse: the screen shows the guest, and takes keys and text unless it is only viewed",
    async () => {
      await screen.goto(page.url());
      await button(screen, "VNC console").click();
      await seesPicture(screen);
      await screen.getByLabel("View only").check();
      await seesPicture(screen);
      await screen.locator("canvas").click();
      await press(screen, "n", "o");
      await screen.getByLabel("View only").uncheck();
      await button(screen, "Type text").click();
      await screen.getByLabel("Text", { exact: true }).fill("Hello, $USER_1!");
      await browser.inspect(screen, "type");
      await button(screen, "Type it").click();
      await screen.getByRole("dialog").waitFor({ state: "detached" });
      await press(screen, "o", "k", "Enter");
      await run(
        serial,
        "until grep -q ok /run/typed; do sleep 1; done; cat /run/typed",
        /ran: Hello, \$USER_1! ok/,
      );
      await browser.inspect(screen, "screen");
    },
  );

  await step("mouse: the migration offers the best host, and both consoles follow the guest", async () => {
    await button(page, "Move$").click();
    await dialog.getByRole("radio", { name: /virt1/ }).check();
    await browser.inspect(page, "migrate");
    await button(dialog, "Migrate to virt1").click();
    await sees(page, "web1 was migrated to virt1");
    await sees(screen, "on virt1");
    await seesPicture(screen);
    await serial.locator("main.open").waitFor();
    await run(serial, "echo $((50 + 4))", /guest ran: 54/);
  });

  await step("mouse: an edit tells what comes now, and what at the next start", async () => {
    await editDevices(page);
    await page.getByLabel("Memory").fill("192 MiB");
    await button(page, "Add a disk").click();
    await sees(page.getByRole("listitem").filter({ hasText: "disk1.qcow2" }), /^Now$/);
    await sees(page.getByRole("listitem").filter({ hasText: "192 MiB" }), /^At the next start$/);
    await browser.inspect(page, "edit");
  });

  await step("the second of two editors is shown the change of the first, and neither is lost", async () => {
    const other = await lab.signedIn(2, "bob", "admin");
    await other.goto(`/ui/vms/${await lab.uuidOf("web1")}/edit`);
    await other.getByLabel("Description").fill("Our shop");
    // The first editor's news are late, so only If-Match stands between the two.
    const late = Promise.withResolvers<void>();
    await page.route(/\/vms\/[\w-]+$/, async (route) => {
      if (route.request().method() === "GET") await late.promise;
      await route.continue().catch(() => {}); // the page has given up this request
    });
    await button(other, "Save changes").click();
    await sees(other, "web1 was changed");
    await other.context().close();
    await button(page, "Save changes").click();
    await sees(page, "Nothing was saved");
    late.resolve();
    await sees(page, 'Description: none → "Our shop"');
    await page.unrouteAll();
    assert.ok(await button(page, "Save changes").isDisabled());
    await browser.inspect(page, "conflict");
    await button(page, "Add my changes").click();
    await button(page, "Save changes").click();
    await sees(page, "These changes wait for its next start");
    await sees(page.getByRole("definition").filter({ hasText: "192 MiB" }), "At the next start");
    const { def } = await lab.vm("web1");
    assert.deepEqual([def.description, def.memory.total, def.disks.length], ["Our shop", 192, 1]);
  });

  await Promise.all([screen.close(), serial.close()]);

  await step("mouse: another VM is made like it", async () => {
    await page.getByRole("link", { name: "New VM like this" }).click();
    await page.getByLabel("Name").fill("db1");
    await page.getByLabel("Source").selectOption({ label: "None: an empty disk" });
    await sees(page, '"total": 192');
    await button(page, "Create VM").click();
    await sees(page, "db1 was started");
    await menu("VMs");
    await sees(rowOf(page, "db1"), "Running");
    await rowOf(page, "db1").getByRole("checkbox").check();
    await browser.inspect(page, "vms");
  });

  await step("keys: the palette shows the command, and carries it out", async () => {
    await press(page, "Control+k");
    await page.getByRole("dialog").getByRole("combobox").fill("pause db");
    await sees(dialog, "virtx vm pause db1");
    await browser.inspect(page, "palette");
    await press(page, "Enter");
    await sees(rowOf(page, "db1"), "Paused");
  });

  await step("keys: the VM of a search is shut down, and another is forced off and deleted", async () => {
    await press(page, "/");
    await page.keyboard.type("web state=running");
    await press(page, "Enter", "Control+a");
    await sees(page, "1 selected");
    await press(page, "x");
    await tabTo(page, button(dialog, "Shut down web1"));
    await press(page, "Enter");
    await sees(page, "No VM matches");
    // It leaves the list as soon as it begins to shut down.
    await until(
      "web1 to be off",
      async () => await stateOf("web1") === Runstate.poweroff || undefined,
      60_000,
    );
    assert.equal(await stateOf("db1"), Runstate.paused);
    await press(page, "/", "Control+a");
    await page.keyboard.type("db");
    await press(page, "Enter", "Delete");
    await sees(page, "Delete is not possible: shut it down first");
    await press(page, "X");
    await tabTo(page, button(dialog, "Force off db1"));
    await press(page, "Enter");
    await sees(rowOf(page, "db1"), /^Off$/);
    await press(page, "Delete");
    await tabTo(page, dialog.getByRole("checkbox"));
    await press(page, "Space");
    await tabTo(page, button(dialog, "Delete db1"));
    await press(page, "Enter");
    await sees(page, "No VM matches");
  });

  await step("mouse: disks go to the trash with their VM, unless they were kept", async () => {
    await page.goto(`/ui/vms/${await lab.uuidOf("web1")}`);
    await button(page, "More").click();
    await button(page, "Delete").click();
    assert.ok(await dialog.getByLabel("Move its 2 disks to the trash").isChecked());
    await browser.inspect(page, "delete");
    await button(dialog, "Delete web1 and its 2 disks").click();
    await sees(page, "web1 was deleted");
    const disks = await cluster.host(1).exec(["sh", "-c", "ls /vms/ds/*/disk0.qcow2"]);
    assert.equal(disks, "/vms/ds/db1/disk0.qcow2\n");
  });

  await step("no script has failed or asked another server, and axe has found nothing", () => {
    browser.assertBlameless();
  });
});
