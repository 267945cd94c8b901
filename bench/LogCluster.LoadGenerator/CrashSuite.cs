using System.Globalization;

namespace LogCluster.LoadGenerator;

/// <summary>Measures the start of a broker that was killed right after it had taken many gigabytes.</summary>
internal static class CrashSuite
{
    private const int Port = 24_292;
    private const int KafkaPort = 24_792;
    private const int Topics = 16;
    private const int RecordBytes = 1_000;
    private const double DefaultGigabytes = 20;

    /// <param name="args">The gigabytes.</param>
    public static async Task<int> RunAsync(SuiteOptions options, string[] args)
    {
        var gigabytes = args.Length > 0 ? double.Parse(args[0], CultureInfo.InvariantCulture) : DefaultGigabytes;
        await using (var own = new LogClusterBroker(options.Server, Port))
            await MeasureAsync(own, gigabytes);
        if (options.KafkaDirectory is { } scripts)
        {
            await using var kafka = new KafkaBroker(scripts, KafkaPort);
            await MeasureAsync(kafka, gigabytes);
        }

        return 0;
    }

    private static async Task MeasureAsync(Broker broker, double gigabytes)
    {
        broker.Start();
        await FirstProduce.TimeAsync(() => { }, broker.Port);
        var payload = Payload.Of(RecordBytes);
        for (var topic = 0; topic < Topics; topic++)
            StockClient.Produce(broker.Bootstrap, $"crash-{topic}", payload, (long)(gigabytes * 1e9 / RecordBytes / Topics), "none");
        broker.Kill();
        var start = await FirstProduce.TimeAsync(broker.Launch, broker.Port);
        Console.WriteLine(
            $"{broker.Name}: killed with {gigabytes:F0} GB in {Topics} partitions, first acknowledged produce "
                + $"{start.TotalSeconds:F1} s after the start, {broker.Figures.CpuSeconds:F1} s of CPU by then"
        );
    }
}
