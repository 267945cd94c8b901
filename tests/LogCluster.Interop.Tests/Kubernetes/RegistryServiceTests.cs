namespace LogCluster.Interop.Kubernetes;

/// <summary>The schema registry of the chart, from a pod that finds its Service by name.</summary>
[Collection(nameof(OnKubernetes))]
public sealed class RegistryServiceTests
{
    [KubernetesFact]
    public async Task A_schema_is_found_under_each_name_of_the_Service()
    {
        await using var shell = await OperatorShell.OpenAsync("schemas");
        await shell.RunAsync("helm install mine helm/logcluster --wait --set 'schemaRegistry.enabled=true,topics[0].name=orders'");
        await shell.WriteAsync("order.avsc", """{"type": "record", "name": "Order", "fields": [{"name": "item", "type": "string"}]}""");
        await shell.RunAsync("kubectl exec -i mine-0 -- logctl schemas register orders-value - --type avro <order.avsc");
        const string Order = """{"item":"tea"}""";
        await shell.RunAsync($"echo '{Order}' | kubectl exec -i mine-1 -- logctl produce orders --value-schema latest");
        foreach (var host in (string[])["mine-schemas", $"mine-schemas.{shell.Namespace}", $"mine-schemas.{shell.Namespace}.svc"])
            Assert.Equal(Order, await shell.RunAsync($"kubectl exec mine-2 -- logctl consume orders --schema-registry http://{host}:8081"));
    }
}
