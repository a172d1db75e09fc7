// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import axe from "axe-core";
import { type Browser as Chromium, type BrowserContext, chromium, type Page } from "playwright-core";
import { BROWSER_PACKAGES, ensureOnly } from "../../../scripts/packages.ts";
import { silentProgress } from "../../../scripts/progress.ts";
import { shellWord } from "../../../lib/model/operand.ts";
import { SEED } from "../../support/drawn_seed.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { IS_LONG } from "../../support/walk_length.ts";

/** A guest takes a minute to boot on a busy machine. */
const PATIENCE_MS = 120_000;
const WIDE = { width: 1440, height: 900 }, NARROW = { width: 375, height: 740 };
/** The last one is that of a new page, so a test goes on with it. */
const LOOKS = [[NARROW, "dark"], [NARROW, "light"], [WIDE, "dark"], [WIDE, "light"]] as const;
/** axe sees one of this many screens. CI has few, and always the same seed, so there it sees all. */
const AXE_STRIDE = Deno.mainModule.includes("/tests/long/") ? 3 : 1;

/** If this variable names a directory, {@link Browser.inspect} puts screenshots there. */
const SCREENSHOTS = Deno.env.get("VIRTX_SCREENSHOTS");
const WITHOUT_NETLINK = `${import.meta.dirname}/without_netlink.ts`;

/** Debian's Chromium. It notes all that a page must never do. */
export class Browser implements AsyncDisposable {
  readonly #chromium: Chromium;
  readonly #offences: string[] = [];
  #inspections = 0;
  /** With their errors. They explain a page that stays blank. */
  readonly failedRequests: string[] = [];

  private constructor(launched: Chromium) {
    this.#chromium = launched;
  }

  static async start(): Promise<Browser> {
    await ensureOnly(silentProgress, BROWSER_PACKAGES);
    // It resolves no names, so its own services reach nobody.
    const args = [
      "--no-proxy-server",
      "--host-resolver-rules=MAP ui.test 127.0.0.1, MAP *.* ~NOTFOUND, EXCLUDE 198.*, EXCLUDE 127.*",
    ];
    // The certificates of a lab are those of its own authority, and workers get no exception by the context.
    args.push("--ignore-certificate-errors", "--disable-gpu");
    await using dir = await TempDir.create();
    const executablePath = dir.at("chromium");
    const wrapper = [Deno.execPath(), "run", "--allow-all", "--no-check", "--no-config", WITHOUT_NETLINK];
    const script = `#!/bin/sh\nexec ${wrapper.map(shellWord).join(" ")} /usr/bin/chromium "$@"\n`;
    await Deno.writeTextFile(executablePath, script, { mode: 0o755 });
    return new Browser(await chromium.launch({ executablePath, args, timeout: PATIENCE_MS }));
  }

  /** A person with cookies of their own, who only means to talk to this origin, and perhaps one other. */
  async person(origin: string, other?: string): Promise<BrowserContext> {
    const context = await this.#chromium.newContext({
      baseURL: origin,
      viewport: WIDE,
      locale: "en-GB",
      reducedMotion: "reduce",
    });
    context.setDefaultTimeout(PATIENCE_MS);
    context.on("weberror", (error) => this.#offences.push(String(error.error().stack)));
    context.on("console", (message) => {
      if (/Content Security Policy|Trusted/.test(message.text())) this.#offences.push(message.text());
    });
    context.on("request", (request) => {
      if (![origin, other].includes(new URL(request.url()).origin)) {
        this.#offences.push(`request to ${request.url()}`);
      }
    });
    context.on("requestfailed", (request) => {
      const { errorText = "" } = request.failure() ?? {};
      if (errorText !== "net::ERR_ABORTED") this.failedRequests.push(`${request.url()}: ${errorText}`);
    });
    return context;
  }

  /**
   * Fails if a script has thrown, has broken the security policy or has asked another server, or if
   * {@link inspect} has found something.
   */
  assertBlameless(): void {
    assert.deepEqual(this.#offences.splice(0), []);
  }

  /** How many shared workers run. */
  async sharedWorkers(): Promise<number> {
    const { targetInfos } = await (await this.#chromium.newBrowserCDPSession()).send("Target.getTargets");
    return targetInfos.filter(({ type }) => type === "shared_worker").length;
  }

  /** Stops all processes of the browser until this is disposed, as a computer does that sleeps. */
  async sleep(): Promise<Disposable> {
    const session = await this.#chromium.newBrowserCDPSession();
    const { processInfo } = await session.send("SystemInfo.getProcessInfo");
    const signal = (name: Deno.Signal) => processInfo.forEach(({ id }) => Deno.kill(id, name));
    signal("SIGSTOP");
    return { [Symbol.dispose]: () => signal("SIGCONT") };
  }

  /**
   * Looks at what a page shows, wide and narrow, light and dark. It notes what axe finds against
   * WCAG 2.2 AA or its own advice, and what is wider than the window. axe is costly, so it gets one
   * of the four looks, in turn from one that the seed chooses, and in tests/long only of some screens.
   * The long form gives it all.
   */
  async inspect(page: Page, name: string): Promise<void> {
    const turn = (SEED + this.#inspections++) % (LOOKS.length * AXE_STRIDE);
    for (const [at, [size, colorScheme]] of LOOKS.entries()) {
      const isForAxe = IS_LONG || at * AXE_STRIDE === turn;
      // Colours change no widths.
      if (colorScheme === "dark" && !isForAxe && !SCREENSHOTS) continue;
      await page.setViewportSize(size);
      await page.emulateMedia({ colorScheme });
      const look = `${name}-${size.width}-${colorScheme}`;
      const breaches = await page.evaluate<string[]>(OVERFLOWS);
      if (isForAxe) {
        await page.evaluate(`globalThis.axe ? 0 : (() => { ${axe.source} })()`);
        breaches.push(...await page.evaluate<string[]>(VIOLATIONS));
      }
      this.#offences.push(...breaches.map((breach) => `${look}: ${breach}`));
      if (SCREENSHOTS) await page.screenshot({ path: `${SCREENSHOTS}/${look}.png`, caret: "initial" });
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#chromium.close();
  }
}

const OVERFLOWS = `(async () => {
  await new Promise((drawn) => requestAnimationFrame(() => requestAnimationFrame(drawn)));
  const wide = [...document.querySelectorAll("html, main, dialog")].filter((one) => one.scrollWidth > one.clientWidth);
  return wide.map((one) => one.localName + " is too wide");
})()`;

const VIOLATIONS = `(async () => {
  const { violations } = await axe.run({
    preload: false,
    resultTypes: ["violations"],
    runOnly: ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa", "best-practice"],
  });
  return violations.flatMap(({ id, nodes }) => nodes.map((node) => id + " " + node.html + " " + node.failureSummary));
})()`;

/** Signs in on the login screen that a page shows. */
export async function signIn(page: Page, token: string): Promise<void> {
  await page.getByLabel("Token").fill(token);
  await page.keyboard.press("Enter");
  await page.getByLabel("Token").waitFor({ state: "detached" });
}
