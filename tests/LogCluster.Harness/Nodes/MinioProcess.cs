using System.Xml.Linq;
using Xunit;

namespace LogCluster.Harness.Nodes;

/// <summary>
/// MinIO with one bucket, as a store with the API of S3. It keeps its port and its objects through restarts. Disposing kills it, and
/// deletes the objects. Not thread-safe.
/// </summary>
public sealed class MinioProcess : IAsyncDisposable
{
    public const string KeyId = "key-of-tests";
    public const string Secret = "secret-of-tests";
    public const string Bucket = "segments";

    private static readonly string? Executable = Executables.Installed("minio", "minio-server");

    private readonly string _directory = Directory.CreateTempSubdirectory("logcluster-bucket-").FullName;
    private readonly string _address;
    private NodeProcess? _process;

    private MinioProcess(string host) => _address = $"{host}:{Ports.Free()}";

    /// <summary>The reason why it cannot run; null if it can.</summary>
    public static string? Missing => Executable is null ? "minio was not found." : null;

    /// <summary>The beginning of a command that gives a node the credentials.</summary>
    public static string[] WithCredentials => ["env", $"AWS_ACCESS_KEY_ID={KeyId}", $"AWS_SECRET_ACCESS_KEY={Secret}"];

    /// <summary>The setting that gives a node this bucket.</summary>
    public string Setting => $"logcluster.remote.log.storage.url=s3://{Bucket}/cluster?endpoint=http://{_address}";

    /// <summary>The host and port of the S3 API.</summary>
    public string Address => _address;

    /// <summary>A place for a backup in this bucket.</summary>
    public string BackupAddress => $"s3://{Bucket}/backups?endpoint=http://{_address}";

    public static async Task<MinioProcess> StartAsync(string host = "127.0.0.1")
    {
        var minio = new MinioProcess(host);
        try
        {
            minio.Launch();
            await UntilServedAsync(minio.Request("", "--request", "PUT"));
            return minio;
        }
        catch
        {
            await minio.DisposeAsync();
            throw;
        }
    }

    public async Task StartAgainAsync()
    {
        Launch();
        await UntilServedAsync(Request("?list-type=2"));
    }

    private void Launch()
    {
        _process?.Dispose();
        string[] variables = [$"MINIO_ROOT_USER={KeyId}", $"MINIO_ROOT_PASSWORD={Secret}", "MINIO_UPDATE=off", "MINIO_BROWSER=off"];
        _process = new NodeProcess([
            "env",
            .. variables,
            $"HOME={_directory}",
            Executable!,
            "server",
            "--address",
            _address,
            $"{_directory}/data",
        ]);
    }

    private static Task UntilServedAsync(Tool request) =>
        Wait.RetryAsync(() => request.RunAsync(), e => e is InvalidOperationException, Wait.LongTimeout);

    public Task KillAsync() => _process!.StopAsync(Signals.Kill);

    public void Signal(int signal) => _process!.Signal(signal);

    /// <summary>The keys of the first thousand objects.</summary>
    public Task<List<string>> ListAsync() => KeysOfAsync("?list-type=2");

    /// <summary>The keys whose multipart uploads are neither completed nor aborted.</summary>
    public Task<List<string>> ListUnfinishedAsync() => KeysOfAsync("?uploads=");

    /// <summary>Downloads objects over one connection, and discards them.</summary>
    public Task DownloadAsync(params string[] keys) => DownloadToAsync("/dev/null", keys, []);

    /// <summary>Downloads objects with further curl options. In the output path, #1 stands for the key.</summary>
    public Task DownloadToAsync(string output, string[] keys, string[] options) =>
        Request($"/{{{string.Join(',', keys)}}}", ["--output", output, .. options]).RunAsync();

    /// <summary>Downloads objects over one connection to a TCP relay, and discards them.</summary>
    public Task DownloadThroughAsync(string relay, string[] keys) =>
        Request($"/{{{string.Join(',', keys)}}}", "--output", "/dev/null", "--connect-to", $"::{relay}").RunAsync();

    private async Task<List<string>> KeysOfAsync(string query) =>
        [
            .. XDocument
                .Parse(await Request(query).OutputAsync())
                .Descendants()
                .Where(one => one.Name.LocalName == "Key")
                .Select(key => key.Value),
        ];

    private Tool Request(string path, params string[] options) =>
        new(
            "curl",
            [
                .. "--silent --show-error --fail --noproxy * --aws-sigv4 aws:amz:us-east-1:s3".Split(' '),
                "--user",
                $"{KeyId}:{Secret}",
                "--header",
                "x-amz-content-sha256: UNSIGNED-PAYLOAD",
                .. options,
                $"http://{_address}/{Bucket}{path}",
            ]
        );

    public ValueTask DisposeAsync()
    {
        _process?.Dispose();
        Directory.Delete(_directory, recursive: true);
        return default;
    }
}

/// <summary>A test that starts MinIO. It is skipped if that is not installed.</summary>
[AttributeUsage(AttributeTargets.Method)]
public sealed class MinioFactAttribute : FactAttribute
{
    public MinioFactAttribute() => Skip = MinioProcess.Missing;
}
