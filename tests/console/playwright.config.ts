import { defineConfig } from "@playwright/test";
import { execSync } from "node:child_process";

export default defineConfig({
  // The tests of a file share a cluster, and CI runs others beside them.
  workers: 1,
  timeout: 300_000,
  expect: { timeout: Number(process.env.PATIENCE_MS ?? 60_000) },
  outputDir: "../../artifacts/console-tests",
  reporter: [["list"], ["junit", { outputFile: `../../artifacts/test-results/console${process.env.REPORT_SUFFIX ?? ""}.xml` }]],
  use: {
    actionTimeout: Number(process.env.PATIENCE_MS ?? 60_000),
    viewport: { width: 1360, height: 860 },
    screenshot: "only-on-failure",
    launchOptions: { executablePath: process.env.CHROMIUM ?? execSync("command -v chromium-headless-shell").toString().trim() },
  },
});
