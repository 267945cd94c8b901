using LogCluster.Cli.Tests.Support;
using LogCluster.Harness.Clients;

namespace LogCluster.Cli.Tests.Live;

public sealed class MigrationAdviceTests
{
    [Fact]
    public async Task Each_failure_to_reach_the_source_has_a_next_step()
    {
        using var directory = new TemporaryDirectory();
        var (port, logctl) = (Ports.Free([.. SecurityFiles.PortOffsets, 3, 4]), new Logctl().In(directory.Path));
        var move = $"migrate rabbitmq --from amqp://admin:wrong@127.0.0.1 --to amqp://127.0.0.1:1 --from-api https://127.0.0.1:{port + 4}";
        (await logctl.RunAsync(move)).Failed(1, "specify its address with --from-api");

        await logctl.LinesAsync($"security init . --hosts 127.0.0.1 --port {port}");
        using var node = new RunningNodes(
            directory.Path,
            $"logcluster node-1/server.properties --set amqp.listeners=CLIENT://127.0.0.1:{port + 3} "
                + $"--set amqp.management.listener=https://127.0.0.1:{port + 4}"
        );
        await node.ExpectAsync(" is ready on ");
        await Wait.ForAsync(() => logctl.RunAsync(move), result => result.Errors.Contains("set SSL_CERT_FILE", StringComparison.Ordinal));
        (await logctl.With("SSL_CERT_FILE", Path.Combine(directory.Path, "ca.pem")).RunAsync(move)).Failed(1, "LOGCTL_FROM_PASSWORD");
    }
}
