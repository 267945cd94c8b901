namespace LogCluster.Interop.Kubernetes;

/// <summary>A client of RabbitMQ in a pod, which finds the chart's Service by its name.</summary>
[Collection(nameof(OnKubernetes))]
public sealed class AmqpServiceTests
{
    private const string Install = "helm install mine helm/logcluster --wait --set amqp.listener=inside,amqp.management=true";
    private const string Printed = "Hello from AMQP\nqueues: jobs";

    private static readonly string Client =
        $"<'{Repository.Root}/tests/containers/use_amqp.py' kubectl exec -i mine-0 -- /usr/bin/python3 -";

    [KubernetesFact(Needs.OwnCluster)]
    public async Task Guest_uses_a_queue_and_the_management_API_under_each_name_of_the_Service()
    {
        await using var shell = await OperatorShell.OpenAsync("open");
        await shell.RunAsync($"{Install} --set 'listeners[0].name=inside,listeners[0].port=9092,listeners[0].type=internal'");
        foreach (var host in (string[])["mine-amqp", "mine-amqp.open", "mine-amqp.open.svc", "mine-amqp.open.svc.cluster.local"])
            Assert.Equal(Printed, await shell.RunAsync($"{Client} {host}:5672 --management http://{host}:15672"));
    }

    [KubernetesFact(Needs.OwnCluster)]
    public async Task Both_ports_have_the_TLS_and_the_users_of_their_listener()
    {
        const string Host = "mine-amqp.closed.svc.cluster.local";
        await using var shell = await OperatorShell.OpenAsync("closed");
        await shell.RunAsync($"{Install} --set '{ChartTests.Secured},security.acls=false'");
        var client = $"{Client} mine-amqp:5671 {Host}:5671 --management https://{Host}:15671 --ca={Secret("mine-tls", "ca.crt")}";
        Assert.Equal(Printed, await shell.RunAsync($"{client} --login shop:{Secret("mine-user-shop", "password")}"));
        Assert.Contains("ACCESS_REFUSED", await shell.RunAsync($"! {client} 2>&1"), StringComparison.Ordinal);

        static string Secret(string name, string key) =>
            $$$"""
                "$(kubectl get secret {{{name}}} -o go-template='{{index .data "{{{key}}}" | base64decode}}')"
                """;
    }
}
