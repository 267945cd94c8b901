using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Node.Modules;
using LogCluster.Node.Rpc;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Rules;

namespace LogCluster.Broker.Modules;

/// <summary>Serves the calls that list, create and revoke access keys. No response contains a secret.</summary>
internal sealed class AccessKeyModule : INodeModule
{
    public void Install(ModuleHost host)
    {
        var metadata = host.Services.Metadata;
        host.Services.BrokerCalls.Add(RpcCalls.ListAccessKeys, _ => List(metadata.Current.Credentials));
        host.Services.BrokerCalls.Add(RpcCalls.AlterAccessKey, (change, context) => AlterAsync(host, change, context));
        host.AddControllerCall(RpcCalls.StoreAccessKey, (controller, change) => controller.StoreAccessKeyAsync(change, metadata.Current));
    }

    private static AccessKeyList List(CredentialsImage credentials) =>
        new()
        {
            Keys =
            [
                .. credentials.AccessKeys.Select(owned => new AccessKeyList.ListedKey
                {
                    User = owned.User,
                    Id = owned.Key.Id,
                    CreatedMs = owned.Key.CreatedMs,
                }),
            ],
        };

    /// <summary>Passes a change to the controller, and waits until this node has applied it.</summary>
    private static async Task<RpcResult<EmptyMessage>> AlterAsync(ModuleHost host, AccessKeyChange change, RpcContext context)
    {
        var (services, isNew) = (host.Services, change.Secret is not null);
        // A Kafka controller does not know the call, so it could not name the remedy.
        if (isNew && services.Metadata.Current.FindObstacle(ReleaseLevel.V012) is { } obstacle)
            return new Fault(ErrorCode.UnsupportedVersion, obstacle);
        if (isNew && host.Node.Runtime.Authentication.HasPlainUser(change.Id))
            return new Fault(ErrorCode.DuplicateResource, $"the id {change.Id} is the name of a PLAIN user");
        try
        {
            if (await services.Controller.StoreAccessKeyAsync(change, services.Metadata.Current) is (_, { } error))
                return error;
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            return ControllerFaults.Of(e);
        }

        var summary = $"{(isNew ? "created" : "revoked")} the access key {change.Id} of user/{change.User}";
        services.Authorizer.Audit.Changed(context.Sender.Caller, context.Sender.Request, summary);
        await services.Metadata.WaitUntilAsync(image =>
            image.Credentials.AccessKeysOf(change.User).Any(key => key.Id == change.Id) == isNew
        );
        return new EmptyMessage();
    }
}
