using LogCluster.Admin.Backups;
using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Groups;
using LogCluster.Admin.Logs;
using LogCluster.Admin.Nodes;
using LogCluster.Admin.Registry;
using LogCluster.Admin.Security;
using LogCluster.Admin.Topics;
using LogCluster.Admin.Transactions;

namespace LogCluster.Admin;

/// <summary>
/// Administers a Kafka-compatible cluster through one client per area, and connects on first use. Calls may overlap, and throw
/// <see cref="AdminException"/> or <see cref="IOException"/>. All calls record unavailable parts of the cluster (gaps) in one collection,
/// so create and dispose an instance for each task.
/// </summary>
public sealed class AdminClient : IDisposable
{
    /// <summary>Creates a client without connecting to the cluster.</summary>
    /// <param name="onWait">Called after a second of waiting with what is awaited, such as "a majority of the controllers".</param>
    public AdminClient(ClusterAccess access, Action<string>? onWait = null)
    {
        Cluster = new(access, onWait);
        Nodes = new(Cluster);
        Controllers = new(Cluster);
        Directories = new(Cluster);
        Configs = new(Cluster);
        Users = new(Cluster);
        AccessKeys = new(Cluster);
        Quotas = new(Cluster);
        Acls = new(Cluster);
        Topics = new(Cluster);
        Offsets = new(Cluster);
        Reassignments = new(Cluster);
        Batches = new(Cluster);
        Records = new(Cluster, Offsets);
        Commits = new(Cluster);
        Groups = new(Cluster, Commits);
        Transactions = new(Cluster, Offsets, Commits, Groups);
        OpenTransactions = new(Cluster, Transactions);
        Notes = new(Cluster);
        Lag = new(Cluster, Groups, Commits, Offsets, Notes);
        Backups = new(Cluster);
        Registry = access.Registry is { } other ? new(other) : RegistryClient.Of(Cluster);
        Schemas = new(Registry, access.Time);
        Holds = new(Cluster, Groups, Notes, Configs);
    }

    public Cluster Cluster { get; }

    public NodeClient Nodes { get; }

    public ControllerProbe Controllers { get; }

    public DirectoryClient Directories { get; }

    public ConfigClient Configs { get; }

    public UserClient Users { get; }

    public AccessKeyClient AccessKeys { get; }

    public QuotaClient Quotas { get; }

    public AclClient Acls { get; }

    public TopicClient Topics { get; }

    public OffsetClient Offsets { get; }

    public ReassignmentClient Reassignments { get; }

    public BatchSamples Batches { get; }

    public RecordClient Records { get; }

    public CommitClient Commits { get; }

    public GroupClient Groups { get; }

    public TransactionClient Transactions { get; }

    public HangingTransactions OpenTransactions { get; }

    public LagClient Lag { get; }
    public NotesClient Notes { get; }

    public BackupClient Backups { get; }

    public StandbyClient Standby => new(Cluster);

    public RegistryClient Registry { get; }

    public RecordSchemas Schemas { get; }
    internal HoldClient Holds { get; }

    public void Dispose() => Cluster.Dispose();
}
