using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Decides ControllerRegistration 0 (KIP-919): a controller reports its listeners and features. Repeating a registration writes nothing.
/// </summary>
internal static class ControllerRegistrar
{
    public static MetadataDecision<ControllerRegistrationResponse> Decide(MetadataImage image, ControllerRegistrationRequest request)
    {
        if (request.ControllerId < 0)
        {
            return new(
                new ControllerRegistrationResponse
                {
                    ErrorCode = ErrorCode.InvalidRegistration,
                    ErrorMessage = $"Controller id {request.ControllerId} is negative.",
                },
                []
            );
        }

        var record = new RegisterControllerRecord
        {
            ControllerId = request.ControllerId,
            IncarnationId = request.IncarnationId,
            EndPoints = request.Listeners.ConvertAll(BrokerChanges.Copy),
            Features = request.Features.ConvertAll(BrokerChanges.Copy),
        };
        var isKnown =
            image.Controllers.TryGetValue(new NodeId(request.ControllerId), out var known) && IsSame(known, BrokerChanges.Create(record));
        return new(
            new ControllerRegistrationResponse { ErrorMessage = null },
            isKnown ? [] : [record, .. MigrationLevel.RecordsToRepeat(image, known?.Features, request.Features)]
        );
    }

    private static bool IsSame(ControllerImage known, ControllerImage reported) =>
        known.IncarnationId == reported.IncarnationId
        && known.Endpoints.SequenceEqual(reported.Endpoints)
        && known.Features.SequenceEqual(reported.Features);

    /// <summary>Decides UnregisterController 0, so that a removed controller no longer blocks feature upgrades.</summary>
    public static MetadataDecision<UnregisterControllerResponse> Remove(
        MetadataImage image,
        NodeId self,
        UnregisterControllerRequest request
    )
    {
        var fault = image.Require(MetadataVersions.ControllerRemoval, "Unregistering a controller");
        if (request.ControllerId == self.Value)
            fault ??= new(ErrorCode.InvalidRequest, $"Controller {self} is the active controller: stop it first.");
        if (!image.Controllers.ContainsKey(new NodeId(request.ControllerId)))
            fault ??= new(ErrorCode.ControllerIdNotRegistered, $"Controller ID {request.ControllerId} is not currently registered.");
        return fault is null
            ? new(new(), [new UnregisterControllerRecord { ControllerId = request.ControllerId }])
            : new(new() { ErrorCode = fault.Code, ErrorMessage = fault.Message }, []);
    }
}
