using System.Diagnostics;
using LogCluster.Fuzz;
using LogCluster.Fuzz.Amqp;
using LogCluster.Fuzz.Costs;
using LogCluster.Fuzz.Nodes;
using LogCluster.Fuzz.RocketMq;

// Usage: LogCluster.Fuzz [--seconds N] [--seed S] [--nodes COUNT [--port P] | --costs all|API,... | --protocol amqp|rocketmq] | --frame HEX
// The exit code is 1 after a finding, and 2 for invalid arguments.
// Frame I of seed S depends only on S + I, so --seed with the printed number starts with that frame.
if (FuzzOptions.Parse(args) is not { } options)
{
    Console.Error.WriteLine(
        "usage: LogCluster.Fuzz [--seconds N] [--seed S] [--nodes COUNT [--port P] | --costs all|API,... | --protocol amqp] | --frame HEX"
    );
    return 2;
}

if (options.FrameHex is { } hex)
{
    var outcome = FrameCheck.Run(Convert.FromHexString(hex));
    Console.WriteLine(outcome.Fault ?? (outcome.IsDecoded ? "decoded" : "refused"));
    return outcome.Fault is null ? 0 : 1;
}

if (options.Protocol is { } protocol)
    return await (protocol == "amqp" ? AmqpFuzzer.RunAsync(options) : RocketMqFuzzer.RunAsync(options)) ? 0 : 1;
if (options.Costs is not null)
    return await CostCheck.RunAsync(options) == 0 ? 0 : 1;
if (options.Nodes > 0)
    return await NodeRuns.RunAsync(options) == 0 ? 0 : 1;

var source = new FrameSource();
Console.WriteLine($"seed {options.Seed}, {source.Count} golden requests, {options.Seconds} seconds");
using var logins = new LoginCheck(source);
var schemas = new SchemaFuzzer(source.Mutate);
var clock = Stopwatch.StartNew();
long frames = 0,
    decoded = 0;
var dearest = 0.0;
for (var seed = options.Seed; clock.Elapsed.TotalSeconds < options.Seconds; seed = unchecked(seed + 1), frames++)
{
    var loginFault = seed % LoginCheck.SeedsPerRun == 0 ? await logins.RunAsync(new Random(seed)) : null;
    if (loginFault is not null)
    {
        Console.WriteLine($"FAULT before a login with --seed {seed}: {loginFault}");
        return 1;
    }

    if (seed % SchemaFuzzer.SeedsPerRun == 1 && schemas.Run(new Random(seed)) is { } schemaFault)
    {
        Console.WriteLine($"FAULT of a schema with --seed {seed}: {schemaFault}");
        return 1;
    }

    if (seed % Amqp10CodecFuzzer.SeedsPerRun == 2 && new Amqp10CodecFuzzer(new(seed), source).Run() is { } codecFault)
    {
        Console.WriteLine($"FAULT of the AMQP 1.0 codec with --seed {seed}: {codecFault}");
        return 1;
    }

    var frame = source.Next(new Random(seed));
    var outcome = FrameCheck.Run(frame);
    decoded += outcome.IsDecoded ? 1 : 0;
    // The first decoding of each message also includes one-time work of the runtime.
    dearest = Math.Max(dearest, (outcome.AllocatedBytes - FrameCheck.AllocatedBytesFixedMax) / (double)frame.Length);
    if (outcome.Fault is not { } fault)
        continue;
    Console.WriteLine($"FAULT with --seed {seed}: {fault}");
    Console.WriteLine($"--frame {Convert.ToHexStringLower(frame)}");
    return 1;
}

Console.WriteLine(
    $"{frames} frames, {decoded} decoded, {frames - decoded} refused; {frames / LoginCheck.SeedsPerRun} hostile logins; "
        + $"{frames / SchemaFuzzer.SeedsPerRun} damaged schemas; {frames / Amqp10CodecFuzzer.SeedsPerRun} AMQP 1.0 messages; "
        + $"at most {dearest:F1} bytes allocated for a byte beyond {FrameCheck.AllocatedBytesFixedMax}"
);
return 0;
