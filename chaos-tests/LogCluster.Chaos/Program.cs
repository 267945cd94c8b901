using System.Diagnostics;
using LogCluster.Chaos;
using LogCluster.Chaos.Nodes;
using LogCluster.Chaos.Reports;
using LogCluster.Chaos.Scenarios;

if (Options.TryParse(args) is not { } options)
{
    Console.Error.WriteLine(Options.Usage);
    return 2;
}

if (options.ComparesKafka && KafkaTools.Missing is { } missing)
{
    Console.Error.WriteLine(missing);
    return 2;
}

var artifacts = Path.Combine(Repository.Root, "artifacts/chaos");
var network = await Network.CreateAsync(2 * Cluster.Size);
var report = new Report(artifacts, Environment.GetEnvironmentVariable("CHAOS_BUG") ?? "");
var clock = Stopwatch.StartNew();
var seed = options.Seed;
do
{
    foreach (var scenario in options.Scenarios)
    {
        if (!Network.IsIsolated && (scenario.NeedsNetwork || scenario.Storage != DiskKind.Host))
        {
            report.Skip(scenario, "it needs network and mount namespaces; run it as root");
            continue;
        }

        if (scenario.NeedsBucket && MinioProcess.Missing is { } noBucket)
        {
            report.Skip(scenario, noBucket);
            continue;
        }

        var own = new OwnProduct(scenario.Launcher);
        Product[] products = options.ComparesKafka ? [own, new KafkaProduct()] : [own];
        // The files of a secured scenario have a key that Kafka does not know, and Kafka has neither AMQP nor code for S3.
        foreach (
            var product in products.Where(product =>
                product is OwnProduct
                || scenario is not ({ IsSecured: true } or LogCluster.Chaos.Scenarios.Amqp or Tiered or Gateway or LoopDevices or Standby)
            )
        )
        {
            var directory = Path.Combine(artifacts, $"{scenario.Name}-{seed}{(product is KafkaProduct ? "-kafka" : "")}");
            Console.WriteLine($"running {scenario.Name} on {product.Name}, seed {seed}");
            report.Add(scenario, await TrialRun.RunAsync(scenario, product, network, seed, directory));
        }

        if (clock.Elapsed > options.Duration)
            break;
    }

    seed++;
} while (clock.Elapsed < options.Duration);

return report.Complete() ? 0 : 1;
