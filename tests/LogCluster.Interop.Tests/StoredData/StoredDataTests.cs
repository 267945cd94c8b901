using System.Formats.Tar;
using System.IO.Compression;

namespace LogCluster.Interop.StoredData;

/// <summary>
/// Opens the data directory and the backup that each release wrote. The current node runs eleven years in the future, so the result does
/// not depend on the age of the files. <c>tests/setup/stored-data</c> regenerates them.
/// </summary>
public sealed class StoredDataTests : IDisposable
{
    private static readonly Release[] Releases =
    [
        new("0.9.0", "3df3dd26", Level: 0),
        new("0.10.0", "6bbfa199", Level: 1),
        new("0.11.0", "ae036795", Level: 2),
        new("0.12.0", "d4321a8b", Level: 3),
        new("0.13.0", "00aa13b2", Level: 4),
    ];

    private static readonly string Sources = Path.Combine(Repository.Root, "tests/LogCluster.Interop.Tests/StoredData");

    private readonly DirectoryInfo _scratch = Directory.CreateTempSubdirectory("logcluster-stored-");

    public static TheoryData<string> Versions => [.. Releases.Select(release => release.Version)];

    [Theory]
    [MemberData(nameof(Versions))]
    public async Task The_data_directory_and_the_backup_of_a_release_open(string version)
    {
        var release = Releases.Single(one => one.Version == version);
        var archive = Path.Combine(Sources, "releases", $"{version}.tar.gz");
        if (Environment.GetEnvironmentVariable("WRITE_STORED_DATA") == "1")
            await WriteAsync(release, archive);
        var library = Path.Combine(_scratch.FullName, "later-clock.so");
        await new Tool("cc", "-shared", "-fPIC", "-o", library, Path.Combine(Sources, "later-clock.c")).RunAsync();

        await Task.WhenAll(
            OpenDataAsync(release, await ExtractAsync("opened")),
            release.HasBackup ? RestoreAsync(release, await ExtractAsync("restored")) : Task.CompletedTask
        );

        async Task<StoredNode> ExtractAsync(string name)
        {
            var directory = _scratch.CreateSubdirectory(name).FullName;
            await using var tar = new GZipStream(File.OpenRead(archive), CompressionMode.Decompress);
            await TarFile.ExtractToDirectoryAsync(tar, directory, overwriteFiles: false);
            return new(directory, Executables.Server, Executables.Logctl, $"LD_PRELOAD={library}");
        }
    }

    public void Dispose() => _scratch.Delete(recursive: true);

    private static async Task OpenDataAsync(Release release, StoredNode node)
    {
        using (node)
        {
            await node.StartAsync();
            // A higher level would prevent the rollback.
            await Wait.ForAsync(
                () => node.LogctlAsync("cluster describe --features -o csv"),
                features => features.Split('\n').Any(row => row.StartsWith($"logcluster.version,{Math.Max(release.Level, 2)},"))
            );
            await node.RestartAsync(Signals.Kill);
            await node.LogctlAsync("cluster accept-clock --execute");
            await new StoredContent(node, release).VerifyAsync();
            if (!release.HasBackup)
                return;
            // The backup continues, and its new restore points are signed.
            await node.LogctlAsync("backup now");
            Assert.DoesNotContain("Warning", await node.LogctlAsync($"backup verify {StoredNode.Backup} --key-file {StoredNode.KeyFile}"));
        }
    }

    private static async Task RestoreAsync(Release release, StoredNode node)
    {
        using (node)
        {
            Directory.Delete(node.DataDirectory, recursive: true);
            await node.StartAsync();
            var options = $"{StoredNode.Backup} --key-file {StoredNode.KeyFile}";
            if (!release.SignsBackups)
            {
                var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => node.LogctlAsync($"restore all --from {options}"));
                Assert.Contains("the restore point is unsigned", refusal.Message);
                options += " --allow-unauthenticated";
            }

            string[] previews =
            [
                await node.LogctlAsync($"backup verify {options}"),
                await node.LogctlAsync($"restore all --from {options}"),
            ];
            Assert.All(previews, preview => Assert.Equal(!release.SignsBackups, preview.Contains("may contain part of a transaction")));
            await node.LogctlAsync($"restore all --from {options} --execute");
            await node.LogctlAsync("restore resume --execute");
            await new StoredContent(node, release).VerifyAsync();
        }
    }

    private async Task WriteAsync(Release release, string archive)
    {
        var build = new Tool(Path.Combine(Repository.Root, "tests/setup/old-node"), release.Commit, "--with-logctl")
        {
            TimeLimit = 3 * Wait.LongTimeout,
        };
        var (server, directory) = ((await build.OutputAsync()).Trim(), _scratch.CreateSubdirectory("written").FullName);
        using (var node = new StoredNode(directory, server, Path.Combine(Path.GetDirectoryName(server)!, "logctl")))
            await new StoredContent(node, release).WriteAsync();
        // The archive must not name the local user.
        await new Tool("tar", "-czf", archive, "--sort=name", "--owner=0", "--group=0", "--numeric-owner", "-C", directory, ".").RunAsync();
    }
}

/// <summary>A release whose stored data must open.</summary>
/// <param name="Level">The <c>logcluster.version</c> of a cluster that it creates.</param>
internal sealed record Release(string Version, string Commit, int Level)
{
    public bool HasBackup => Level >= 1;

    public bool HasRabbitUsers => Level >= 1;

    public bool SignsBackups => Level >= 2;
}
