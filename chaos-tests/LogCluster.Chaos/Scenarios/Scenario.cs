using LogCluster.Chaos.Faults;
using LogCluster.Chaos.Nodes;

namespace LogCluster.Chaos.Scenarios;

/// <summary>A sequence of faults. Stateless.</summary>
internal abstract class Scenario
{
    public static IReadOnlyList<Scenario> All { get; } =
    [
        new Kills(),
        new LongOutages(),
        new Pauses(),
        new Partitions(),
        new Disks(),
        new PowerLosses(),
        new UnjournaledPowerLosses(),
        new LoopDevices(),
        new BufferedLoopDevices(),
        new DamagedFiles(),
        new Clocks(),
        new Changes(),
        new Secured(),
        new Gateway(),
        new Tiered(),
        new Amqp(),
        new AmqpCrowd(),
        new Standby(),
        new LongStandby(),
        new Sample(),
    ];

    /// <summary>For the command line.</summary>
    public string Name => GetType().Name.ToLowerInvariant();

    /// <summary>A sentence for the report.</summary>
    public abstract string Summary { get; }

    public virtual string[] BaseSettings => Cluster.QuickSettings;

    /// <summary>Settings of the nodes, beyond <see cref="BaseSettings"/>.</summary>
    public virtual string[] Settings => [];

    /// <summary>The nodes have the files of <c>logctl security init</c>, and the clients are an ordinary user.</summary>
    public virtual bool IsSecured => false;

    /// <summary>A command that starts each of our nodes.</summary>
    public virtual string[] Launcher => [];

    public virtual bool NeedsNetwork => false;

    public virtual DiskKind Storage => DiskKind.Host;

    /// <summary>The nodes share a bucket of MinIO, and the main topics are tiered.</summary>
    public virtual bool NeedsBucket => false;

    /// <summary>
    /// How long a client may wait. A fault that stops the service does not count. Most wait for seconds; a consumer in kafkajs sometimes
    /// gives up, and the next one waits until the session of the former has expired.
    /// </summary>
    public virtual TimeSpan SilenceMax => TimeSpan.FromSeconds(30);

    /// <summary>The time between a recovery and the next fault.</summary>
    public virtual TimeSpan Calm(Random random) => random.Seconds(1, 2);

    /// <summary>Runs after the Kafka clients have started, and before the first fault.</summary>
    public virtual Task PrepareAsync(Cluster cluster) => Task.CompletedTask;

    /// <summary>The next fault is chosen when all replicas are in sync, and injected at once.</summary>
    public abstract IEnumerable<Fault> Plan(Cluster cluster, Random random);
}
