using LogCluster.Backup.Restoring;
using LogCluster.Backup.Rounds;
using LogCluster.Backup.Runtime;
using LogCluster.Backup.Steps;
using LogCluster.Core.Security;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Rpc;
using LogCluster.Rules;
using LogCluster.Storage.Objects;

namespace LogCluster.Backup;

/// <summary>
/// Runs backups and restores on one broker, and serves operator requests while it is the backup coordinator. Thread-safe.
/// </summary>
internal sealed class BackupService
{
    private const int KeyLengthMin = 16;
    private const int WatchIntervalMs = 1_000;

    private readonly BackupContext _node;
    private readonly BackupCoordinator _backups;
    private readonly RestoreCoordinator _restores;
    private readonly BackupStatus _status;

    /// <summary>Creates the service without starting its loops.</summary>
    public BackupService(BackupContext node)
    {
        _node = node;
        var steps = new StepSender(node, purpose: "backup");
        _restores = new(node, steps);
        _backups = new(node, steps, () => Restore is { IsRunning: true } report && report.BackupId == node.BackupId ? report.TimeMs : null);
        _status = new(node, _backups);
    }

    /// <summary>The age of the last complete restore point; null unless this broker coordinates a backup.</summary>
    public long? AgeMs => _node.IsCoordinator && _node.Address.Length > 0 ? _status.AgeMs : null;

    /// <summary>
    /// The number of missing objects that retained restore points reference; null unless this broker coordinates a backup.
    /// </summary>
    public int? MissingCount => AgeMs is null ? null : _backups.Maintenance.MissingCount;

    /// <summary>The report of the running or last restore that this broker has coordinated; null without one.</summary>
    public BackupResponse.RestoreReport? Restore => _restores.Report;

    internal BackupContext Context => _node;

    /// <summary>Runs backup rounds until the node stops. Call it once the backup is enabled.</summary>
    public async Task RunAsync()
    {
        var watching = _node.Runtime.Loops.RunAsync("watch of the backup", WatchAsync);
        await _node.Runtime.Loops.RunAsync("backup", _backups.RunAsync);
        await watching;
    }

    /// <summary>Returns the backup status, with the topics that the sender may describe.</summary>
    internal BackupResponse Describe(RpcContext context)
    {
        var seesAll = context.Access.Allows(AclOperation.Alter, Resource.Cluster);
        return new() { Status = _status.Describe(IsVisible) };

        bool IsVisible(string topic) =>
            seesAll || (topic.Length > 0 && context.Access.Allows(AclOperation.Describe, Resource.Topic(topic)));
    }

    internal async Task<BackupResponse> StartBackupAsync(StartBackupRequest request, RpcContext context)
    {
        var repository = await ConfigureAsync(request);
        Audit(context, $"set the backup to {repository}");
        return Describe(context);
    }

    internal async Task<BackupResponse> StopBackupAsync(RpcContext context)
    {
        await _node.ConfigureAsync([ConfigResource.AllBrokers], (BackupKeys.Prefix + "url", ""));
        Audit(context, "stopped the backup");
        return Describe(context);
    }

    internal BackupResponse BackUpNow(BackUpNowRequest request, RpcContext context)
    {
        if (_node.Address.Length == 0)
            throw new PermanentFailureException("the backup is off; enable it with logctl backup start");
        _backups.Request(request.Topics);
        return Describe(context);
    }

    internal async Task<BackupResponse> ListRestorePointsAsync(ListRestorePointsRequest request, RpcContext context)
    {
        if (_node.Address.Length == 0)
            throw new PermanentFailureException("the backup is off; specify the repository: logctl backup list ADDRESS");
        var points = await PointHistory.ListAsync(_node.Repositories.At(_node.Address), request.BackupId);
        return new() { Points = points, Status = Describe(context).Status };
    }

    internal async Task<BackupResponse> PreviewRestoreAsync(RestoreRequest request) =>
        new() { Restore = await _restores.PreviewAsync(request) };

    /// <summary>Starts a restore, or resumes an interrupted one.</summary>
    internal async Task<BackupResponse> StartRestoreAsync(RestoreRequest request, RpcContext context)
    {
        var report = await _restores.BeginAsync(request);
        Audit(context, $"started restoring {Excerpt.OfNames(report.Items.ConvertAll(item => item.Name))}");
        return new() { Restore = report };
    }

    internal BackupResponse DescribeRestore(RpcContext context) => Restore is { } report ? new() { Restore = report } : Describe(context);

    /// <summary>Stops the restore, and deletes the incomplete topics.</summary>
    internal async Task<BackupResponse> CancelRestoreAsync(RpcContext context)
    {
        await _restores.CancelAsync();
        Audit(context, "cancelled the restore");
        return Describe(context);
    }

    internal async Task<BackupResponse> ResumeRestoredTopicsAsync(ResumeRestoredTopicsRequest request, RpcContext context)
    {
        await _restores.ReleaseAsync(request.Topics);
        Audit(context, $"resumed retention for the restored {Excerpt.OfNames(request.Topics)}");
        return Describe(context);
    }

    private void Audit(RpcContext context, string change) =>
        _node.Services.Authorizer.Audit.Changed(context.Sender.Caller, context.Sender.Request, change);

    /// <summary>
    /// Enables or reconfigures the backup. It probes the repository first, so a wrong address cannot replace a working one.
    /// </summary>
    private async Task<BackupRepository> ConfigureAsync(StartBackupRequest request)
    {
        var address = request.Address.Length > 0 ? request.Address : _node.Address;
        if (address.Length == 0)
            throw new PermanentFailureException($"the backup requires an address: {BucketAddress.Forms}");
        if (request.Key.Length is > 0 and < KeyLengthMin)
            throw new PermanentFailureException($"the key requires at least {KeyLengthMin} characters");
        _node.RequireLevel();
        // The level stays raised when a broker returns to Kafka.
        if (_node.Image.FindKafkaBroker() is { } obstacle)
            throw new PermanentFailureException(obstacle);
        var (repository, probe) = (_node.Repositories.At(address), $"probe-{_node.NewId()}");
        // Release 0.12.0 rejects these addresses, so its brokers could not upload, and a rollback would stop the backup.
        var newFeature = BucketAddress.Parse(address, "").Cloud switch
        {
            S3Address { UsesPathStyle: not null } => "the option addressing",
            AzureAddress => "Azure Blob Storage",
            _ => null,
        };
        if (newFeature is not null && _node.Image.FindObstacle(ReleaseLevel.V013) is { } reason)
            throw new PermanentFailureException($"{newFeature} is unavailable, because {reason}");
        try
        {
            var backups = await repository.ListAsync("");
            // A full repository must still accept a shorter retention.
            if (address != _node.Address && !(request.RetentionMs > 0 && backups.Contains($"{_node.BackupId}/")))
            {
                await repository.PutAsync(probe, new byte[1]);
                await repository.ReadAsync(probe, 0, new byte[1]);
                await repository.DeleteAsync(probe);
            }
        }
        catch (IOException e)
        {
            throw new PermanentFailureException($"on broker {_node.Self}, {e.Message}", e);
        }

        (string Key, string? Value)[] settings =
        [
            ("url", address),
            ("key", request.Key),
            ("lag.ms", $"{request.LagMs}"),
            ("retention.ms", $"{request.RetentionMs}"),
            ("max.bytes.per.second", $"{request.BytesPerSecond}"),
        ];
        (string Key, string? Value)[] patterns = [("topics.include", request.Include), ("topics.exclude", request.Exclude)];
        var given = settings
            .Where(setting => setting.Value is not ("" or "-1"))
            .Concat(patterns.Where(setting => setting.Value is not null));
        if (request.Address.Length > 0 && _node.Config.BackupInitialized is { Length: > 0 })
            await _node.ConfigureAsync([ConfigResource.AllBrokers], (BackupKeys.InitializedKey, ""));
        _status.SinceMs = _node.MonotonicMs;
        await _node.ConfigureAsync([ConfigResource.AllBrokers], given.Select(setting => (BackupKeys.Prefix + setting.Key, setting.Value)));
        return repository;
    }

    /// <summary>Watches for a coordinator change, new settings and a full disk, even while a round hangs.</summary>
    private async Task WatchAsync()
    {
        var marks = new LogMarks(_node);
        var (seen, wasFull) = (Inputs(), false);
        while (await _node.PauseAsync(WatchIntervalMs))
        {
            if (Inputs() is var inputs && inputs != seen)
            {
                (seen, _status.SinceMs) = (inputs, _node.MonotonicMs);
                _backups.Wake();
            }

            var isFull = _node.Address.Length > 0 && marks.ReleaseFullDisks();
            if (isFull && !wasFull)
                _node.Log.LogBackupHoldEnded();
            wasFull = isFull;
        }

        (bool, string, long, long, string?, short) Inputs() =>
            (
                _node.IsCoordinator,
                _node.Address,
                _node.Config.BackupLagMs,
                _node.Config.BackupRetentionMs,
                _node.Config.BackupKey,
                _node.Image.OwnLevel
            );
    }
}
