import { expect } from "@playwright/test";
import { Kafka, type KafkaConfig, logLevel } from "kafkajs";
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { promisify } from "node:util";

export const run = promisify(execFile);
const programs = process.env.NATIVE_PROGRAMS;
export const server = process.env.SERVER ?? `${programs ?? "../../artifacts/server"}/logcluster`;
export const logctl = process.env.LOGCTL ?? `${programs ?? "../../artifacts/logctl"}/logctl`;
export const hosts = ["127.0.42.1", "127.0.42.2", "127.0.42.3"];

const settings = (...pairs: string[]) => pairs.map((pair) => `--set=${pair}`);

/** Real nodes in a temporary directory, and the other programs of a test. */
export class Cluster {
  readonly directory = mkdtempSync(`${tmpdir()}/console-`);
  readonly processes: ChildProcess[] = [];
  /** The output of all of them. */
  log = "";
  password = "";
  #client: KafkaConfig = { brokers: ["127.0.0.1:7092"] };
  #options: string[] = [];

  get kafka() {
    return new Kafka({
      ...this.#client,
      clientId: "shop",
      logLevel: logLevel.NOTHING,
      connectionTimeout: 30_000,
      authenticationTimeout: 30_000,
      retry: { retries: 10 },
    });
  }

  /** Three nodes without security, as "make cluster" runs them. */
  async startOpen() {
    this.start(server, "dev", "--nodes=3", "--port=7092", `--dir=${this.directory}`);
    await this.waitFor(/The console is at http:\/\/localhost:7292/);
    await expect(() => fetch("http://127.0.0.1:7292")).toPass();
  }

  /** Three nodes with TLS, SCRAM and ACLs. The console of the second has HTTPS. */
  async startSecured() {
    await run(logctl, ["security", "init", this.directory, `--hosts=${hosts}`, "--port=7092"]);
    const properties = `${this.directory}/admin.properties`;
    this.password = /password="(.*)"/.exec(readFileSync(properties, "utf8"))![1]!;
    this.#options = ["--command-config", properties];
    this.#client = {
      brokers: hosts.map((host) => `${host}:7092`),
      ssl: { ca: readFileSync(`${this.directory}/ca.pem`) },
      sasl: { mechanism: "scram-sha-512", username: "admin", password: this.password },
    };
    for (const [index, host] of hosts.entries())
      this.start(
        server,
        `${this.directory}/node-${index + 1}/server.properties`,
        ...settings(
          `logcluster.console.listener=${index === 1 ? "https://" : ""}${host}:7292`,
          "logcluster.console.hosts=console.example",
          "logcluster.diagnosis.window.ms=20000",
          "offsets.topic.num.partitions=3",
          "transaction.state.log.num.partitions=3",
          "share.coordinator.state.topic.num.partitions=3",
          "group.initial.rebalance.delay.ms=0",
        ),
      );
    await this.waitFor(/(The console listens.*){3}/s);
  }

  startAlone(...pairs: string[]) {
    this.start(server, ...settings("listeners=PLAINTEXT://127.0.0.1:7092", `log.dirs=${this.directory}/data`, ...pairs));
  }

  /** Starts the node of startAlone again, with its data and these settings. */
  async restartAlone(...pairs: string[]) {
    const node = this.processes.at(-1)!;
    node.kill();
    await once(node, "close");
    this.log = "";
    this.startAlone(...pairs);
  }

  start(program: string, ...words: string[]) {
    const child = spawn(program, words);
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (text) => (this.log += text));
    this.processes.push(child);
  }

  async waitFor(pattern: RegExp) {
    await expect.poll(() => this.log, { timeout: 90_000 }).toMatch(pattern);
    return pattern.exec(this.log)![0];
  }

  async logctl(command: string, input = "") {
    const result = run(logctl, ["-b", `${this.#client.brokers}`, ...this.#options, ...command.split(" ")]);
    result.child.stdin!.end(input);
    return (await result).stdout;
  }

  async stop() {
    const running = this.processes.filter((child) => child.exitCode === null && child.signalCode === null);
    for (const child of running) child.kill();
    // A second signal spares the last nodes their wait for a controller.
    const impatience = setTimeout(() => running.forEach((child) => child.kill()), 2000);
    await Promise.all(running.map((child) => once(child, "exit")));
    clearTimeout(impatience);
    rmSync(this.directory, { recursive: true });
  }
}
