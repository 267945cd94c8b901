import config from "./playwright.config";

export default { ...config, testMatch: "bench.ts", reporter: "list" };
