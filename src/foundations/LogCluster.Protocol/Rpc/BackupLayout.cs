using LogCluster.Core.Wire;

namespace LogCluster.Protocol.Rpc;

/// <summary>
/// Converts the backup requests to and from the one wire layout that they share in release 0.11.0. A new field of these requests also
/// requires a tagged field in <see cref="PackedBackupRequest"/>. A new call requires no layout.
/// </summary>
internal static class BackupLayout
{
    public static BackupLayout<EmptyMessage> Empty => new(_ => new(), _ => new());

    public static BackupLayout<StartBackupRequest> Start =>
        new(
            request =>
                new()
                {
                    Address = request.Address,
                    Key = request.Key,
                    LagMs = request.LagMs,
                    RetentionMs = request.RetentionMs,
                    BytesPerSecond = request.BytesPerSecond,
                    Include = request.Include,
                    Exclude = request.Exclude,
                },
            packed =>
                new()
                {
                    Address = packed.Address,
                    Key = packed.Key,
                    LagMs = packed.LagMs,
                    RetentionMs = packed.RetentionMs,
                    BytesPerSecond = packed.BytesPerSecond,
                    Include = packed.Include,
                    Exclude = packed.Exclude,
                }
        );

    public static BackupLayout<BackUpNowRequest> BackUpNow =>
        new(request => new() { Topics = request.Topics }, packed => new() { Topics = packed.Topics });

    public static BackupLayout<ListRestorePointsRequest> List =>
        new(request => new() { BackupId = request.BackupId }, packed => new() { BackupId = packed.BackupId });

    public static BackupLayout<RestoreRequest> Restore =>
        new(
            request =>
                new()
                {
                    Address = request.Address,
                    Key = request.Key,
                    BytesPerSecond = request.BytesPerSecond,
                    Topics = request.ExcludedTopics,
                    Scope = request.Scope,
                    Name = request.Name,
                    VirtualHost = request.VirtualHost,
                    NewName = request.NewName,
                    BackupId = request.BackupId,
                    AtMs = request.AtMs,
                    WithUsers = request.WithUsers,
                    ReplicationFactor = request.ReplicationFactor,
                    SkipsDamage = request.SkipsDamage,
                    AllowsUnauthenticated = request.AllowsUnauthenticated,
                    IgnoresDiskSpace = request.IgnoresDiskSpace,
                    OffsetGap = request.OffsetGap,
                },
            packed =>
                new()
                {
                    Address = packed.Address,
                    Key = packed.Key,
                    BytesPerSecond = packed.BytesPerSecond,
                    ExcludedTopics = packed.Topics,
                    Scope = packed.Scope,
                    Name = packed.Name,
                    VirtualHost = packed.VirtualHost,
                    NewName = packed.NewName,
                    BackupId = packed.BackupId,
                    AtMs = packed.AtMs,
                    WithUsers = packed.WithUsers,
                    ReplicationFactor = packed.ReplicationFactor,
                    SkipsDamage = packed.SkipsDamage,
                    AllowsUnauthenticated = packed.AllowsUnauthenticated,
                    IgnoresDiskSpace = packed.IgnoresDiskSpace,
                    OffsetGap = packed.OffsetGap,
                }
        );

    public static BackupLayout<ResumeRestoredTopicsRequest> Resume =>
        new(request => new() { Topics = request.Topics }, packed => new() { Topics = packed.Topics });
}

/// <summary>Converts one backup request type to and from the shared wire layout.</summary>
internal sealed class BackupLayout<TRequest>(Func<TRequest, PackedBackupRequest> pack, Func<PackedBackupRequest, TRequest> unpack)
    where TRequest : class
{
    public byte[] Encode(TRequest request) => VersionPrefix.Encode(pack(request));

    public TRequest Read(ref WireReader reader) => unpack(VersionPrefix.Read<PackedBackupRequest>(ref reader, out _));
}
