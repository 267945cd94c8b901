namespace LogCluster.Interop.Kubernetes;

/// <summary>kcat reaches the partitions of all nodes through one address of the chart.</summary>
[Collection(nameof(OnKubernetes))]
public sealed class GatewayServiceTests
{
    private const int NodePort = 32_650;

    [KubernetesFact(Needs.OwnCluster)]
    public async Task The_port_of_the_notes_and_one_Service_each_lead_to_all_nodes()
    {
        await using var shell = await OperatorShell.OpenAsync("gateway");
        await shell.WriteAsync(
            "values.yaml",
            $$"""
            topics: [{name: orders, partitions: 3}]
            security: {exposeWithoutAuthentication: true}
            listeners:
              - {name: inside, port: 9092, type: internal}
              - {name: one, port: 9094, type: nodePort, nodePort: {{NodePort}}, host: 127.0.0.1, gateway: true}
            """
        );
        var notes = await shell.RunAsync("helm install mine helm/logcluster -f values.yaml --wait");
        Assert.Contains("kubectl port-forward -n gateway mine-0 9192", notes, StringComparison.Ordinal);

        // A real kubelet forwards to the pod's loopback, but that of the tests to its address. So kcat runs in the pod's network.
        // There the gateway has only IPv4, while kubectl listens on both addresses of localhost.
        const string InPod = "kubectl exec -i mine-0 -- /usr/bin/kcat -b localhost:9192 -X broker.address.family=v4";
        for (var partition = 0; partition < 3; partition++)
            await shell.RunAsync($"echo {partition} | {InPod} -P -t orders -p {partition}");
        foreach (var kcat in (string[])[InPod, $"kcat -b 127.0.0.1:{NodePort}"])
        {
            Assert.Contains(" 1 brokers:", await shell.RunAsync($"{kcat} -L </dev/null"), StringComparison.Ordinal);
            Assert.Equal("0\n1\n2", await shell.RunAsync($"{kcat} -C -t orders -e -q </dev/null | sort"));
        }
    }
}
