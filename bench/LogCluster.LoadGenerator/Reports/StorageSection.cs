using LogCluster.LoadGenerator.Backups;
using LogCluster.LoadGenerator.Tiering;

namespace LogCluster.LoadGenerator.Reports;

/// <summary>Measures a cold read and a restore from MinIO, each relative to a plain download of the same objects.</summary>
internal sealed class StorageSection(ReportOptions options) : Section("storage", peer: null)
{
    public override string? Missing => MinioProcess.Missing is { } missing ? $"{missing} Run src/packaging/install minio-server." : null;

    public override async Task<(string PeerVersion, List<Row> Rows)> MeasureAsync()
    {
        var sizeBytes = (long)(options.Suite.Gigabytes * 1e9);
        return (
            "",
            [
                await MeasureAloneAsync(options, "cold read, ratio to a download", Target.AtLeast(0.8), build =>
                    ColdReadSuite.MeasureRatiosAsync(build.Server, build.Logctl, sizeBytes, options.Rounds)
                ),
                await MeasureAloneAsync(options, "restore, ratio to a download", Target.AtLeast(0.7), build =>
                    BackupSuite.MeasureRestoreRatiosAsync(build.Server, build.Logctl, sizeBytes, options.Rounds)
                ),
            ]
        );
    }
}
