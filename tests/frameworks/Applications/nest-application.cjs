// usage: nest-application.cjs worker|client default|safe URI
const { setTimeout: pause } = require("node:timers/promises");
const { Controller, Module } = require("@nestjs/common");
const { NestFactory } = require("@nestjs/core");
const { ClientProxyFactory, Ctx, EventPattern, MessagePattern, Payload, RpcException, Transport } = require("@nestjs/microservices");
const { lastValueFrom } = require("rxjs");

const [side, mode, uri] = process.argv.slice(2);
const isSafe = mode === "safe";
const settings = (safe) => ({ transport: Transport.RMQ, options: { urls: [uri], queue: "jobs", ...(isSafe && safe) } });

class Jobs {
  job(name, context) {
    console.log(`handled ${name}`);
    if (isSafe) context.getChannelRef().ack(context.getMessage());
  }

  twice(number) {
    if (typeof number !== "number") throw new RpcException(number);
    return number * 2;
  }
}

async function work() {
  // Plain JavaScript has no syntax for decorators.
  for (const [method, pattern] of Object.entries({ job: EventPattern, twice: MessagePattern })) {
    Payload()(Jobs.prototype, method, 0);
    Ctx()(Jobs.prototype, method, 1);
    pattern(method)(Jobs.prototype, method, Object.getOwnPropertyDescriptor(Jobs.prototype, method));
  }
  class Application {}
  Controller()(Jobs);
  Module({ controllers: [Jobs] })(Application);
  const service = await NestFactory.createMicroservice(Application, settings({ noAck: false, prefetchCount: 50 }));
  await service.listen();
  console.log("worker ready");
}

async function useFeatures(client) {
  await lastValueFrom(client.emit("job", "plain"));
  console.log(`reply ${await lastValueFrom(client.send("twice", 21))}`);
  await lastValueFrom(client.send("twice", "poison")).catch((error) => console.log(`refused ${error.message}`));
}

async function keepPublishing(client) {
  for (let number = 0; ; number++) {
    await lastValueFrom(client.emit("job", `${number}`)).then(
      () => console.log(`confirmed ${number}`),
      (error) => console.log(`unconfirmed ${number}: ${error}`),
    );
    await pause(5);
  }
}

if (side === "worker") {
  work();
} else {
  console.log("client ready");
  (isSafe ? keepPublishing : useFeatures)(ClientProxyFactory.create(settings({ persistent: true })));
}
